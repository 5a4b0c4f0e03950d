package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/bench/report"
)

// These blocks include their heading and text, so the page has no trace of them without their results.

const servicesText = `### Many clients on three nodes

In this test, %s exchange %s messages a second through three replicas. Latency runs from a send to its
consumer. The [minimal broker](../bench/README.md#many-clients-and-the-minimal-broker) only replicates, fsyncs and delivers, so it
shows what this machine allows. All nodes and clients share the cores, and latency rises steeply as CPU use nears 100%%.`

func servicesBlock(r *results) string {
	c := &r.services
	var rows []row
	for _, path := range servicePaths {
		cell := func(name string) string { return spread(r.figureOf(c, name, path.name)) }
		p50, p99, p999 := cell("p50"), cell("p99"), recordedTail(c, "p99.9", path.name)
		if !r.servicesKeptUp(path.name) {
			p50, p99, p999 = fellBehind, fellBehind, fellBehind
		}
		rows = append(rows, row{path.name, p50, p99, p999, cell(figureBrokerCPU), fmt.Sprintf("%.0f%%", 100*r.servicesBusy(path.name))})
	}
	return r.section(c, fmt.Sprintf(servicesText, c.Row(rowOffered).Workload, number(r.figureOf(c, rowOffered, figureRate).Median)),
		table(row{"Broker and client", "p50 (ms)", "p99 (ms)", "p99.9 (ms)", "Brokers' CPU per message (µs)", "CPU use, with clients"}, rows...))
}

func (r *results) servicesKeptUp(path string) bool {
	return keptUp(r.figureOf(&r.services, figureRate, path), r.figureOf(&r.services, rowOffered, figureRate).Median)
}

// servicesBusy returns the share of the machine's CPU time that a path's brokers and clients used.
func (r *results) servicesBusy(path string) float64 {
	return r.figureOf(&r.services, figureBusy, path).Median / float64(r.services.Environment.Cores)
}

const driversText = `### Containers and cold starts

Default seccomp profiles block io_uring, so a broker in a [container](operations/deploying.md) uses worker threads. These
runs select each driver with a setting, outside a container. Latency runs until the ack, at %s messages/s in
prebuilt batches of 16 KB on 128 partitions. Cold is %s of that load on a new broker, and warm is the steady state.`

func driversBlock(r *results) string {
	c := &r.drivers
	line := func(label, name string) row {
		cells := row{label}
		for _, driver := range diskDrivers {
			cell := recordedTail(c, name, driver)
			if !strings.HasSuffix(name, "p99.9") {
				cell = spread(r.figureOf(c, name, driver))
			}
			if strings.HasPrefix(name, rowWarm) && !r.driverKeptUp(driver) {
				cell = fellBehind
			}
			cells = append(cells, cell)
		}
		return cells
	}
	text := fmt.Sprintf(driversText, number(r.figureOf(c, rowOffered, figureRate).Median), c.Row(rowCold).Workload)
	return r.section(c, text, table(
		row{"", "io_uring (`uring`)", "Worker threads (`posix`), as in a default container"},
		line("Cold, p50 (ms)", rowCold+", p50"),
		line("Cold, p99 (ms)", rowCold+", p99"),
		line("Cold, p99.9 (ms)", rowCold+", p99.9"),
		line("Warm, p50 (ms)", rowWarm+", p50"),
		line("Warm, p99 (ms)", rowWarm+", p99"),
		line("Warm, p99.9 (ms)", rowWarm+", p99.9"),
		line("Peak messages/s", rowSmallPeak),
	))
}

func (r *results) driverKeptUp(driver string) bool {
	return keptUp(r.figureOf(&r.drivers, rowWarm, driver), r.figureOf(&r.drivers, rowOffered, figureRate).Median)
}

const restartText = `### During a rolling restart

One producer sends %s to one consumer, through 12 partitions with three replicas. In each run, all three
nodes stop, start and take their leaders back, one after another. The delay runs from a send to its consumer. Kafka runs
without fsync. Its starting JVM takes CPU time from the other nodes, which would not happen on separate machines.`

func restartBlock(r *results) string {
	c := &r.restart
	var rows []row
	for _, path := range restartPaths {
		cell := func(what string) string { return spread(r.figureOf(c, path.name, what)) }
		rows = append(rows, row{path.name, cell(figureLongest), cell("p99"), cell(figureRepeats)})
	}
	return r.section(c, fmt.Sprintf(restartText, c.Row(restartPaths[0].name).Workload),
		table(row{"Broker and client", "Longest delay (ms)", "p99 (ms)", "Repeated deliveries"}, rows...))
}

const replicasText = `### Kafka with three replicas

Both brokers have three nodes, 12 partitions and the same client, franz-go. The peak is that of one producer.

All three configurations survive the loss of one node. Without fsync, Kafka can lose acknowledged messages if all nodes
lose power together. The nodes share one disk and the same cores, so expect different ratios on separate machines.`

func replicasBlock(r *results) string {
	c := &r.replicas
	var rows []row
	for _, side := range slices.Concat(ourReplicas, kafkaReplicas) {
		rows = append(rows, row{side.name, side.ackMeans, spread(r.figureOf(c, side.name, figureRate))})
	}
	return r.section(c, replicasText, table(row{"Broker", "An acknowledged message is", "Peak messages/s"}, rows...))
}

// section joins a text, its table and its footnote.
func (r *results) section(c *report.Comparison, text, table string) string {
	var versions []string
	for _, row := range c.Rows {
		versions = append(versions, row.Notes...)
	}
	return text + "\n\n" + table + r.footnote(c, slices.Compact(versions)...)
}
