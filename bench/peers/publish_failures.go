package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/bench/report"
)

const failuresText = `## When a node fails

A producer sends %s to a consumer through three replicas, and each failure strikes each of the three nodes in
turn. The table shows the longest delay from a send to its consumer in ms, from the best case to the worst. It includes the
node's return. Only a killed process closes its connections. "Unrecovered" means that the outage ended after %s s
while messages were still waiting.

All brokers and clients use their default timeouts, and shorter ones would reduce the delays. franz-go's rows include its
own timeouts. JetStream redelivers a message in flight after 30 s, so its longest delay can be far above that of most
messages. See [how the failures are measured](../bench/peers/README.md#failures).`

// failuresBlock needs two reports, so that the Go SDK can be measured again without the slow contenders.
func failuresBlock(r *results) string {
	header := row{"Broker and client"}
	for _, fl := range failures {
		header = append(header, fl.title)
	}
	var rows []row
	add := func(c *report.Comparison, consumers ...string) {
		for _, consumer := range consumers {
			cells := row{consumer}
			var names []string
			for _, fl := range failures {
				names = append(names, fl.row(consumer))
				cells = append(cells, r.delayCell(c, fl.row(consumer)))
			}
			rows = append(rows, append(cells, r.total(c, figureLost, names), r.total(c, figureRepeats, names)))
		}
	}
	ours, others := &r.failures, &r.otherFailures
	add(ours, nameStream, nameQueue)
	add(others, nameFranz, nameKafkaFranz, nameJetStreamGo)
	versions := slices.Concat(others.Row(failures[0].row(nameKafkaFranz)).Notes, others.Row(failures[0].row(nameJetStreamGo)).Notes)
	setup := measuredOn(ours.Environment)
	if other := measuredOn(others.Environment); other != setup {
		setup += "\nThe last three rows were measured" + strings.TrimPrefix(other, "Measured")
	}
	return fmt.Sprintf(failuresText, ours.Row(failures[0].row(nameStream)).Workload,
		rangeOf([]float64{ours.Duration, others.Duration})) + "\n\n" +
		table(append(header, "Lost", "Repeated"), rows...) +
		"\n\nCompared with " + strings.Join(versions, ", ") + ". " + setup + report.StealNote(ours.Environment, others.Environment)
}

const sdkFailuresText = `### A power cut with each SDK

All six SDKs share one cluster and its cores, and each sends %s. The delays are in ms, as above.`

func sdkFailuresBlock(r *results) string {
	c := &r.sdkFailures
	powerCut := failures[slices.IndexFunc(failures, func(fl failure) bool { return fl.key == "power-cut" })]
	var rows []row
	var workload string
	for _, l := range languages {
		cells := row{l.title}
		var names []string
		for _, consumer := range relayConsumers {
			name := powerCut.row(l.relayName(consumer))
			names, cells, workload = append(names, name), append(cells, r.delayCell(c, name)), c.Row(name).Workload
		}
		rows = append(rows, append(cells, r.total(c, figureLost, names), r.total(c, figureRepeats, names)))
	}
	return fmt.Sprintf(sdkFailuresText, workload) + "\n\n" + table(row{"SDK", "Stream", "Queue", "Lost", "Repeated"}, rows...) +
		"\n\n" + measuredOn(c.Environment) + report.StealNote(c.Environment)
}

// delayCell formats the range of a row's longest delays. It leaves out the delay of an outage that ended
// before traffic had recovered, because that would only measure the outage.
func (r *results) delayCell(c *report.Comparison, name string) string {
	delays, stalled := r.figureOf(c, name, figureLongest).Values, r.figureOf(c, name, figureStalled).Values
	var recovered []float64
	for i := range min(len(delays), len(stalled)) {
		if stalled[i] == 0 {
			recovered = append(recovered, delays[i])
		}
	}
	var parts []string
	if len(recovered) > 0 {
		parts = append(parts, rangeOf(recovered))
	}
	if len(recovered) < len(delays) {
		parts = append(parts, fmt.Sprintf("%d of %d unrecovered", len(delays)-len(recovered), len(delays)))
	}
	return strings.Join(parts, "; ")
}

// total adds up a figure over all runs of some rows.
func (r *results) total(c *report.Comparison, what string, rows []string) string {
	var sum float64
	for _, name := range rows {
		for _, value := range r.figureOf(c, name, what).Values {
			sum += value
		}
	}
	return report.Grouped(int64(sum))
}
