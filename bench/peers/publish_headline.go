package main

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/bench/report"
)

// saturatedShare is the share of the machine's CPU time above which latency mostly measures the wait for a core.
const saturatedShare = 0.8

// headlineBlock shows a figure next to its baseline from the same section of bench/publish, if it has
// one. It leaves out the latency of a load that the machine did not sustain.
func headlineBlock(r *results) string {
	if len(r.table.Row("queue").Warmup) == 0 {
		r.err = errors.Join(r.err, errors.New("table.json has no warmup, so it doesn't show the steady state; set SHORT_WARMUP above 0"))
	}
	rate := func(f report.Figure) string { return number(f.Median) + " messages/s" }
	one := func(what string) report.Figure { return r.figureOf(&r.latency, "one-sync", what) }
	million := latencies(r.millionFigure("p50"), r.millionFigure("p99"))
	if !r.millionKeptUp() {
		million = fellBehind + " at " + rate(r.millionFigure(figureRate))
	}
	rows := []row{
		{"**1,000,000 messages/s** in prebuilt batches of 1,000, 128 partitions", million, ""},
		{"One broker's peak with the same batches", rate(r.figure("batch-sync", "broker")), ""},
		{"One message at a time", latencies(one("p50"), one("p99")),
			"One write and fsync: p50 " + number(one(rawSync).Median) + " ms"},
		{"Go SDK, one producer, 4 partitions", rate(r.rate("clients", "sync")), ""},
		{"Go SDK, 32 workers draining a queue", rate(r.figure("queue", "catching up")), ""},
	}
	env := r.table.Environment
	text := fmt.Sprintf("The table shows the steady state: medians of %d short runs after a warmup. PulseMQ uses %s,\n"+
		"and shares %d cores (%s) with its clients.", r.table.Runs, r.diskDriver(), env.Cores, env.CPUModel)
	if len(r.services.Rows) > 0 {
		rows = append(rows, servicesHeadline(r))
		text += "\nOnly the last row is replicated. The minimal broker is a test program that just replicates, fsyncs and delivers."
	}
	return table(row{"256-byte messages, fsync before every ack", namePulseMQ, "For comparison"}, rows...) + "\n\n" + text
}

// servicesHeadline shows the CPU time instead of the latency if the load saturated the machine.
func servicesHeadline(r *results) row {
	c := &r.services
	cell := func(path string) string {
		if r.servicesSaturated(nameStream) || r.servicesSaturated(nameMinimal) {
			return number(r.figureOf(c, figureBrokerCPU, path).Median) + " µs of broker CPU per message"
		}
		return latencies(r.figureOf(c, "p50", path), r.figureOf(c, "p99", path))
	}
	return row{fmt.Sprintf("Three nodes, %s, %s messages/s end to end", c.Row(rowOffered).Workload,
		number(r.figureOf(c, rowOffered, figureRate).Median)), cell(nameStream), nameMinimal + ": " + cell(nameMinimal)}
}

func (r *results) servicesSaturated(path string) bool {
	return !r.servicesKeptUp(path) || r.servicesBusy(path) > saturatedShare
}

func latencies(p50, p99 report.Figure) string {
	return fmt.Sprintf("p50 %s ms, p99 %s ms", number(p50.Median), number(p99.Median))
}
