package main

import (
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/admin/alert"
)

// severities are the words that Alertmanager's routes usually know.
var severities = map[alert.Severity]string{alert.Act: "critical", alert.Watch: "warning"}

// shardDescription names the shard of an alert, and looks up its busiest partition. As a label, the partition
// would start a new alert whenever another one became the busiest.
const shardDescription = `This is shard {{ $labels.shard }}. ` +
	`{{ with printf "topk(1, pulsemq_shard_partition_load{job=%q,instance=%q,shard=%q})" $labels.job $labels.instance $labels.shard | query }}` +
	`Its busiest partition is {{ . | first | label "topic" }}/{{ . | first | label "partition" }}. {{ end }}`

func rules() []byte {
	b := fmt.Appendf(nil, "# %s\n# One job of Prometheus is one cluster.\n"+
		"groups:\n  - name: pulsemq\n    rules:\n", notice)
	for _, a := range alert.Table {
		subject := "{{ $labels." + a.Label() + " }}"
		meaning := sentence(a.Meaning) + " "
		if a.PerShard {
			meaning += shardDescription
		}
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
			meaning+a.NextOf(subject))
	}
	return b
}

// sentence capitalizes a clause and ends it with a period.
func sentence(clause string) string { return strings.ToUpper(clause[:1]) + clause[1:] + "." }

const alertIntroduction = `# Alerts

The broker checks its own health and raises the alerts on this page. To list those that are firing, run:

    pulsectl health

A **critical** alert needs attention now, and a **warning** can wait. The command exits with 3 if a critical alert is
firing. With ` + "`--strict`" + `, it also exits with 3 for a warning. In JSON, critical is ` + "`act`" + ` and warning is ` + "`watch`" + `.

The [console](console.md) and the [HTTP API](api.md) show the same alerts. For Prometheus, load
[deploy/prometheus/rules.yaml](../../deploy/prometheus/rules.yaml), where each name has the prefix PulseMQ.

The first 1,000 topics and 1,000 groups, sorted by name, get their own alerts. The rest are combined under the name
"(others)". A broker keeps the history for its alerts in memory, so periods such as "the last hour" start over when it
restarts.

An alert about lost data (JobsDeleted, TransactionLoss, ScheduledDamage or RemoteCorruption) keeps firing until you
acknowledge it, even after a restart. Each node stores these alerts in ` + "`alerts.json`" + ` in its data directory. To clear
one, run ` + "`pulsectl health ack ALERT`" + ` or send ` + "`POST /api/v1/alerts/ALERT/ack`" + `. Both need ` + "`manage`" + ` on the cluster.

| Alert | Severity | Summary |
|---|---|---|
`

// alertPage is an index of the alerts, followed by a runbook for each.
func alertPage() []byte {
	index := fmt.Appendf(nil, "<!-- %s -->\n\n%s", notice, alertIntroduction)
	var runbooks []byte
	for _, a := range alert.Table {
		subject := strings.ToUpper(string(a.Scope))
		if a.Scope == alert.Node {
			subject = "N"
		}
		index = fmt.Appendf(index, "| [%s](#%s) | %s | %s |\n", a.Name, strings.ToLower(a.Name),
			severities[a.Severity], a.SummaryOf(subject))
		runbooks = fmt.Appendf(runbooks, `
## %s

- **What it means:** %s
- **How to check:** %s
- **What to do:** %s
- **More:** [%s](../%[5]s)
`, a.Name, sentence(a.Meaning), a.Check, a.NextOf(subject), a.Page)
	}
	return append(index, runbooks...)
}
