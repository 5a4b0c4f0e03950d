package core

import "strings"

// AnonymousAccess is the access that unauthenticated callers have to the admin API. Each level
// includes the lower ones.
type AnonymousAccess uint8

const (
	// AnonymousAuto is AnonymousAll on loopback and AnonymousView elsewhere.
	AnonymousAuto AnonymousAccess = iota
	// AnonymousNone allows nothing.
	AnonymousNone
	// AnonymousView shows names, settings and metrics, but no records, and allows no changes.
	AnonymousView
	// AnonymousAll allows everything that the broker allows an unauthenticated client.
	AnonymousAll
)

var anonymousAccesses = []string{"auto", "none", "view", "all"}

func traceURLProblem(text string) string {
	isHTTP := strings.HasPrefix(text, "http://") || strings.HasPrefix(text, "https://")
	return require(isHTTP && strings.Contains(text, "{trace}"), "must be an http or https URL that contains {trace}")
}
