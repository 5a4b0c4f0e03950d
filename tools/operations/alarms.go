package main

import (
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/admin/alarm"
)

// severities are the words that Alertmanager's routes usually know.
var severities = map[alarm.Severity]string{alarm.Act: "critical", alarm.Watch: "warning"}

func rules() []byte {
	b := fmt.Appendf(nil, "# %s\n# One job of Prometheus is one cluster.\n"+
		"groups:\n  - name: pulsemq\n    rules:\n", notice)
	for _, a := range alarm.Table {
		subject := "{{ $labels." + a.Label() + " }}"
		b = fmt.Appendf(b, `      - alert: PulseMQ%s
        expr: |
          %s
        labels:
          severity: %s
        annotations:
          summary: %q
          description: %q
`, a.Name, strings.ReplaceAll(a.PromQL(), "\n", "\n          "), severities[a.Severity],
			a.SummaryOf(subject),
			strings.ToUpper(a.Meaning[:1])+a.Meaning[1:]+". "+a.NextOf(subject))
	}
	return b
}

func alarmPage() []byte {
	b := fmt.Appendf(nil, `<!-- %s -->

# Alarms

    pulsectl health

lists those that fire, and exits with 3 when one says **act**; with `+"`--strict`"+` also when one says
**watch**. The [console](console.md) and the [API](api.md) show the same findings, and
[deploy/prometheus/rules.yaml](../../deploy/prometheus/rules.yaml) has them as rules, with the
severities critical and warning. They cover the first 1,000 topics and groups by name; the rest
count as one, (others). A broker's own windows begin anew with its start.

| alarm | | fires when | what to do |
|---|---|---|---|
`, notice)
	for _, a := range alarm.Table {
		b = fmt.Appendf(b, "| [%s](../%s) | %s | %s: %s | %s |\n", a.Name, a.Page, a.Severity,
			a.SummaryOf(map[alarm.Scope]string{alarm.Node: "N", alarm.Topic: "A topic",
				alarm.Group: "A group"}[a.Scope]), a.Meaning,
			a.NextOf(strings.ToUpper(string(a.Scope))))
	}
	return b
}
