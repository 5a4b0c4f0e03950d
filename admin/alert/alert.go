// Package alert defines all alerts. It is the source for pulsectl health, the API, the console, the
// Prometheus rules and the table in the manual.
//
// Each broker computes signals from its own history. The caller evaluates them across all brokers,
// because a group's members and its lag may be known to different brokers.
package alert

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/report"
)

// Severity is the urgency of an alert.
type Severity string

// The severities. They sort by urgency.
const (
	Act   Severity = "act"
	Watch Severity = "watch"
)

// Scope is the kind of subject that an alert applies to.
type Scope string

// The scopes.
const (
	Cluster Scope = "cluster"
	Node    Scope = "node"
	Topic   Scope = "topic"
	Group   Scope = "group"
)

// ReplayGroupPrefix is the name prefix of the groups that store the progress of dead-letter
// replays. These groups never have members and raise no alerts.
const ReplayGroupPrefix = "dlq-replay."

// Others is the name under which topics or groups without series of their own are added up.
const Others = "(others)"

// Alert defines one alert.
type Alert struct {
	Name     string
	Severity Severity
	Scope    Scope
	Summary  string // %s is the node, topic or group
	Meaning  string // when it fires, in words
	Check    string // how to investigate; shown only in the runbook
	Next     string // what to do; commands in backticks, %s as in Summary
	Page     string // relative to docs/
	Loss     *Loss  // set if the alert fires until it is acknowledged
	PerShard bool   // set if a node's alert fires when the condition holds for any one of its shards

	when   []condition            // all must be true; the first is never true for 0
	detail func([]float64) string // formats the conditions' values; nil uses Meaning
	// cause returns what one broker knows about the cause, or "". It is added to the detail.
	cause func(s *report.Status, subject string) string
	// members is a metric that lists a group's clients. If it is set, Prometheus applies the first condition
	// only to those clients, unless the group has no such list.
	members string
	others  string // replaces Next for Others if Next has a command with %s
}

// Finding is a firing alert.
type Finding struct {
	Alert    string   `json:"alarm"`
	Severity Severity `json:"severity" enum:"act,watch"`
	Scope    Scope    `json:"scope" enum:"cluster,node,topic,group"`
	Subject  string   `json:"subject"`
	Summary  string   `json:"summary"`
	Detail   string   `json:"detail"`
	Next     string   `json:"next" doc:"What to do."`
	Page     string   `json:"page" doc:"The manual page with more information."`
}

// Judge returns a cluster's firing alerts, most urgent first.
func Judge(brokers []report.Status) []Finding {
	findings := []Finding{}
	for _, s := range brokers {
		if s.AtConnectionLimit {
			f := connectionLimit.finding(fmt.Sprint(s.Broker.Node), s.Broker.Error)
			f.Severity = Act // the node's other alerts are unknown
			findings = append(findings, f)
		} else if s.Broker.Error != "" {
			findings = append(findings, down.finding(fmt.Sprint(s.Broker.Node), s.Broker.Error))
		}
	}
	for _, a := range Table {
		if a.when != nil {
			findings = append(findings, a.judge(brokers)...)
		}
	}
	slices.SortStableFunc(findings, func(a, b Finding) int {
		return cmp.Compare(a.Severity, b.Severity)
	})
	return findings
}

// Urgent reports whether any alert requires immediate action.
func Urgent(findings []Finding) bool {
	return slices.ContainsFunc(findings, func(f Finding) bool { return f.Severity == Act })
}

func (a *Alert) judge(brokers []report.Status) (findings []Finding) {
	values := map[string][]float64{} // by subject, then by condition
	for i, c := range a.when {
		for _, s := range brokers {
			for subject, value := range s.Signals[a.signalOf(c)] {
				if a.Scope == Node {
					subject = fmt.Sprint(s.Broker.Node)
				}
				if values[subject] == nil {
					values[subject] = make([]float64, len(a.when))
				}
				values[subject][i] = report.Combine(c.key().Metric, values[subject][i], value)
			}
		}
	}
	for _, subject := range slices.Sorted(maps.Keys(values)) {
		if a.Scope == Group && strings.HasPrefix(subject, ReplayGroupPrefix) ||
			!slices.EqualFunc(a.when, values[subject], condition.holds) {
			continue
		}
		detail := a.Meaning
		if a.detail != nil {
			detail = a.detail(values[subject])
		}
		findings = append(findings, a.finding(subject, detail+a.causeOf(brokers, subject)))
	}
	return findings
}

// causeOf returns the first cause that a broker knows, as a suffix for the detail.
func (a *Alert) causeOf(brokers []report.Status, subject string) string {
	for i := 0; i < len(brokers) && a.cause != nil; i++ {
		if cause := a.cause(&brokers[i], subject); cause != "" {
			return ": " + cause
		}
	}
	return ""
}

func (a *Alert) finding(subject, detail string) Finding {
	return Finding{Alert: a.Name, Severity: a.Severity, Scope: a.Scope, Subject: subject,
		Summary: a.SummaryOf(subject), Detail: detail, Next: a.NextOf(subject),
		Page: "docs/" + a.Page}
}

// SummaryOf returns Summary formatted for a subject.
func (a *Alert) SummaryOf(subject string) string {
	return strings.Replace(a.Summary, "%s", subject, 1)
}

// NextOf returns Next formatted for a subject.
func (a *Alert) NextOf(subject string) string {
	if subject == Others && a.others != "" {
		return a.others
	}
	if subject == Others || a.Scope == Group && !shellWord.MatchString(subject) {
		subject = strings.ToUpper(string(a.Scope))
	}
	return strings.ReplaceAll(a.Next, "%s", subject)
}

// shellWord matches the names that are safe to paste into a shell. Clients choose group names
// freely, so advice shows a placeholder for any other name.
var shellWord = regexp.MustCompile(`^\w[\w.:@/-]*$`)

// Quote formats a name that a client chose, for an alert's detail. It escapes backticks, because the
// console shows the text between them as a command to copy.
func Quote(name string) string {
	return strings.ReplaceAll(fmt.Sprintf("%.255q", name), "`", `\x60`)
}

// Label returns the Prometheus label that identifies the alert's subject.
func (a *Alert) Label() string {
	if a.Scope == Node {
		return "instance"
	}
	return string(a.Scope)
}

// PromQL returns the alert's expression. Each Prometheus job is treated as one cluster.
func (a *Alert) PromQL() string {
	if a == down {
		return "max by (job, instance) (max_over_time(up[1m])) == 0\n" +
			"and max by (job, instance) (last_over_time(pulsemq_info[1d]))"
	}
	by := "job"
	if a.Scope != Cluster {
		by += ", " + a.Label()
	}
	if a.PerShard {
		by += ", shard"
	}
	var parts []string
	for i, c := range a.when {
		if c.operator == shown {
			continue
		}
		combine := "sum"
		if report.UsesMaximum(c.key().Metric) {
			combine = "max"
		}
		if a.Scope == Group && i == 0 {
			c.series += fmt.Sprintf(`{group!~%q}`, regexp.QuoteMeta(ReplayGroupPrefix)+".*")
		}
		if c.operator == unless {
			parts, c.operator = append(parts, "\nunless "), ">"
		} else if i > 0 {
			parts = append(parts, "\nand ")
		}
		signal := c.signal()
		if c.function == lowest { // a series that is younger than the window does not count
			signal += fmt.Sprintf(" and %s offset %dm", c.series, c.minutes)
		}
		if a.members != "" && i == 0 {
			signal = fmt.Sprintf("\n  %s and on (%s, client) %s\n  or %[1]s unless on (%[2]s) %[3]s", signal, by, a.members)
		}
		parts = append(parts, fmt.Sprintf("%s by (%s) (%s) %s %v", combine, by,
			signal, c.operator, c.threshold))
	}
	return strings.Join(parts, "")
}
