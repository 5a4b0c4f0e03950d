package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// checkAlerts fails if a broker has a critical alert that no history has given it a reason for.
func (b *batch) checkAlerts(n *broker, standby bool) {
	var health struct {
		Findings []struct{ Alarm, Severity, Subject, Summary, Detail string }
	}
	out, err := b.pulsectl(n.address(), "health -o json").Output() // a critical alert is an error too
	if json.Unmarshal(out, &health) != nil {
		fail("health failed", "%v: %s", err, out)
	}
	for _, alert := range health.Findings {
		if alert.Severity != "act" {
			continue
		}
		f := &failure{"alert " + alert.Alarm, fmt.Sprintf("%s: %s (on the %s)", alert.Summary, alert.Detail, n.name)}
		i := slices.IndexFunc(b.applications, func(a *application) bool { return strings.Contains(alert.Subject, a.name) })
		if i < 0 {
			panic(f)
		}
		if a := b.applications[i]; a.failure == nil && !a.explains(alert.Alarm, alert.Subject, standby) {
			a.failure = f
		}
	}
}

// explains reports whether the history may have caused an alert.
func (a *application) explains(alert, subject string, standby bool) bool {
	switch alert {
	case "GroupWithoutMembers", "GroupFallsBehind": // workers run only during some steps
		return !standby
	case "JobsAtRisk":
		return a.deletesUnfinished || a.nearLimit()
	case "JobsDeleted":
		return a.deletesUnfinished || a.nearLimit()
	case "MirrorProblem": // the topic was deleted at the source, or a tombstone may have expired
		return a.facts.get("topic "+subject).is(absent) || a.compacts
	}
	return false
}
