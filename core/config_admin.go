package core

import "strings"

// AnonymousAccess is what callers without a login may do through the admin API. Each includes those
// before it.
type AnonymousAccess uint8

const (
	// AnonymousAuto is AnonymousAll on loopback and AnonymousView elsewhere.
	AnonymousAuto AnonymousAccess = iota
	// AnonymousNone is nothing.
	AnonymousNone
	// AnonymousView is names, settings and figures: no records, and no changes.
	AnonymousView
	// AnonymousAll is all that the broker allows a client without a login.
	AnonymousAll
)

var anonymousAccesses = []string{"auto", "none", "view", "all"}

func hostListProblem(text string) string {
	for host := range strings.SplitSeq(text, ",") {
		if problem := hostDomain.Check(strings.TrimSpace(host)); problem != "" {
			return problem
		}
	}
	return ""
}

func traceURLProblem(text string) string {
	if !strings.HasPrefix(text, "http://") && !strings.HasPrefix(text, "https://") ||
		!strings.Contains(text, "{trace}") {
		return "must be an http or https URL that contains {trace}"
	}
	return ""
}
