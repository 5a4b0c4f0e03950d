package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

type finding struct{ Alarm, Severity, Subject, Summary, Detail string }

// findings returns a broker's alerts. It waits until all nodes respond, because a slow node looks like one that is down.
func (b *batch) findings(n *broker) []finding {
	var health struct{ Findings []finding }
	err := process.Poll(b.ctx, patience, func() error {
		health.Findings = nil
		out, err := b.pulsectl(n.address(), "health -o json").Output() // a critical alert is an error too
		if json.Unmarshal(out, &health) != nil {
			return fmt.Errorf("%v: %s", err, out)
		}
		return process.Want(!slices.ContainsFunc(health.Findings, func(f finding) bool { return f.Alarm == "NodeDown" }),
			"a node is down: %+v", health.Findings)
	})
	if err != nil {
		fail("health failed", "%v", err)
	}
	return health.Findings
}

// checkAlerts fails if a broker has a critical alert that no history has given it a reason for.
func (b *batch) checkAlerts(n *broker, standby bool) {
	for _, alert := range b.findings(n) {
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
