// Package alarm is the one list of what needs an operator. It feeds pulsectl health, the API and
// the console, the rules for Prometheus and the table in the manual.
//
// Each broker measures signals in its own history. Who asks judges them, over all brokers: a
// group's members and its lag are known to different ones.
package alarm

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/report"
)

// Severity says how soon somebody has to look.
type Severity string

// The severities. They sort by urgency.
const (
	Act   Severity = "act"
	Watch Severity = "watch"
)

// Scope says what an alarm is about.
type Scope string

// The scopes.
const (
	Cluster Scope = "cluster"
	Node    Scope = "node"
	Topic   Scope = "topic"
	Group   Scope = "group"
)

// ReplayGroupPrefix begins the names of the groups that keep how far a replay of dead letters has
// come. They never have members, and raise no alarm.
const ReplayGroupPrefix = "dlq-replay."

// Others is the name under which topics or groups without series of their own are added up.
const Others = "(others)"

// Alarm is one kind of trouble.
type Alarm struct {
	Name     string
	Severity Severity
	Scope    Scope
	Summary  string // %s is the node, topic or group
	Meaning  string // when it fires, in words
	Check    string // how to investigate; shown only in the runbook
	Next     string // what to do, with commands in backticks; %s as in Summary
	Page     string // below docs/

	when   []condition            // all must hold; the first one never holds for 0
	detail func([]float64) string // of the conditions' values; nil: the Meaning
	others string                 // the Next about Others, where that has a command with %s
}

// Finding is an alarm that fires.
type Finding struct {
	Alarm    string   `json:"alarm"`
	Severity Severity `json:"severity" enum:"act,watch"`
	Scope    Scope    `json:"scope" enum:"cluster,node,topic,group"`
	Subject  string   `json:"subject"`
	Summary  string   `json:"summary"`
	Detail   string   `json:"detail"`
	Next     string   `json:"next" doc:"What to do."`
	Page     string   `json:"page" doc:"The manual page with more information."`
}

// Judge returns the findings of a cluster, the urgent ones first.
func Judge(brokers []report.Status) []Finding {
	findings := []Finding{}
	for _, s := range brokers {
		if s.Broker.Error != "" {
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

// Urgent says whether any finding wants action now.
func Urgent(findings []Finding) bool {
	return slices.ContainsFunc(findings, func(f Finding) bool { return f.Severity == Act })
}

func (a *Alarm) judge(brokers []report.Status) (findings []Finding) {
	values := map[string][]float64{} // by subject, then by condition
	for i, c := range a.when {
		for _, s := range brokers {
			for subject, value := range s.Signals[c.signal()] {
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
		findings = append(findings, a.finding(subject, detail))
	}
	return findings
}

func (a *Alarm) finding(subject, detail string) Finding {
	return Finding{Alarm: a.Name, Severity: a.Severity, Scope: a.Scope, Subject: subject,
		Summary: a.SummaryOf(subject), Detail: detail, Next: a.NextOf(subject),
		Page: "docs/" + a.Page}
}

// SummaryOf is the Summary about a subject.
func (a *Alarm) SummaryOf(subject string) string {
	return strings.Replace(a.Summary, "%s", subject, 1)
}

// NextOf is the Next about a subject.
func (a *Alarm) NextOf(subject string) string {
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

// Label is the label of Prometheus that names the alarm's subject.
func (a *Alarm) Label() string {
	if a.Scope == Node {
		return "instance"
	}
	return string(a.Scope)
}

// PromQL is the alarm as an expression. One job of Prometheus is one cluster.
func (a *Alarm) PromQL() string {
	if a == down {
		return "max by (job, instance) (max_over_time(up[1m])) == 0\n" +
			"and max by (job, instance) (last_over_time(pulsemq_info[1d]))"
	}
	by := "job"
	if a.Scope != Cluster {
		by += ", " + a.Label()
	}
	var parts []string
	for i, c := range a.when {
		if c.operator == shown {
			continue
		}
		combine := "sum"
		if report.IsAge(c.key().Metric) {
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
		parts = append(parts, fmt.Sprintf("%s by (%s) (%s) %s %v", combine, by,
			signal, c.operator, c.threshold))
	}
	return strings.Join(parts, "")
}
