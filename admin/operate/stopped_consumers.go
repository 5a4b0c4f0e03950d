package operate

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A partition's leader knows which clients got errors, and the coordinator knows a group's members.
// The two are matched here, with the caller's permissions.

// describedGroupsMax bounds the groups that one overview looks up. Further alerts name no client.
const describedGroupsMax = 20

// nameConsumers adds a client and its last error to the alerts about consumers. If a group can't be
// described, its alerts stay as they are.
func (o *Overview) nameConsumers(ctx context.Context, a *pulsemq.Admin, brokers []report.Status) {
	ctx, cancel := context.WithTimeout(ctx, stragglerWait)
	defer cancel()
	described := 0
	for _, g := range o.Groups {
		silent := o.firing(alert.GroupStopped, g.Name) != nil || o.firing(alert.GroupNotReading, g.Name) != nil
		if g.Name == alert.Others || !silent && o.firing(alert.GroupFallsBehind, g.Name) == nil {
			continue
		}
		failures := failedReadsOf(&g, brokers)
		if !silent && (len(failures) == 0 || !alert.IsStalled(brokers, g.Name)) {
			continue
		}
		if described++; described > describedGroupsMax {
			return
		}
		if d, err := a.DescribeGroup(ctx, g.Name); err == nil && len(d.Members) > 0 {
			o.explainGroup(&g, d.Members, failures)
		}
	}
}

// firing returns an alert's finding for a subject, or nil.
func (o *Overview) firing(name, subject string) *alert.Finding {
	for i := range o.Findings {
		if f := &o.Findings[i]; f.Alert == name && f.Subject == subject {
			return f
		}
	}
	return nil
}

func (o *Overview) dismiss(name, subject string) {
	o.Findings = slices.DeleteFunc(o.Findings, func(f alert.Finding) bool { return f.Alert == name && f.Subject == subject })
}

// failedReadsOf returns the failures on the topics in which a group lags, the longest first.
func failedReadsOf(g *report.GroupActivity, brokers []report.Status) (failures []report.FailedRead) {
	for i := range brokers {
		for _, f := range brokers[i].FailedReads {
			if g.Topics[f.Topic] > 0 {
				failures = append(failures, f)
			}
		}
	}
	slices.SortStableFunc(failures, func(a, b report.FailedRead) int { return cmp.Compare(b.Seconds, a.Seconds) })
	return failures
}

// explainGroup completes the alerts of a stalled group that has members.
func (o *Overview) explainGroup(g *report.GroupActivity, members []pulsemq.GroupMember, failures []report.FailedRead) {
	failure := failureOf(members, failures, true)
	if failure == nil && g.Queue { // a worker can join under another name than its connection's
		failure = failureOf(members, failures, false)
	}
	if failure == nil || failure.Seconds == 0 { // the error was another client's, so the group may only be busy
		o.dismiss(alert.GroupStopped, g.Name)
	}
	if stopped := o.firing(alert.GroupStopped, g.Name); stopped != nil {
		if behind := o.firing(alert.GroupFallsBehind, g.Name); behind != nil {
			behind.Next = stopped.Next // more consumers would get the same error
		}
		o.dismiss(alert.GroupNotReading, g.Name)
	}
	cause := fmt.Sprintf(": no read error is known for client %s at %s", alert.Quote(members[0].ClientName), members[0].Host)
	if failure != nil {
		cause = fmt.Sprintf(": client %s at %s (%s) last got %s for topic %s", alert.Quote(failure.Client),
			failure.Address, alert.Quote(failure.User), failure.Error, failure.Topic)
	} else if len(members) > 1 {
		cause += " or the other consumers"
	}
	for _, name := range []string{alert.GroupStopped, alert.GroupNotReading, alert.GroupFallsBehind} {
		if f := o.firing(name, g.Name); f != nil && (failure != nil || name == alert.GroupNotReading) {
			f.Detail += cause
		}
	}
}

// failureOf returns the first failure from a member's host, and optionally with its name. It ignores
// ports, because a client has a connection to each node.
func failureOf(members []pulsemq.GroupMember, failures []report.FailedRead, sameName bool) *report.FailedRead {
	names := map[string][]string{} // by host
	for _, m := range members {
		host, _, _ := net.SplitHostPort(m.Host)
		names[host] = append(names[host], m.ClientName)
	}
	for i, f := range failures {
		host, _, _ := net.SplitHostPort(f.Address)
		if names[host] != nil && (!sameName || slices.Contains(names[host], f.Client)) {
			return &failures[i]
		}
	}
	return nil
}
