package main

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/pulsemq/pulsemq/bench/report"
)

// A block is a generated passage of a document.
type block struct {
	file, name string
	reports    string // that the block needs, separated by spaces
	render     func(*results) string
}

// parts are the groups of blocks that are measured together. The first block of each describes their setup,
// except in the last group, where each block describes its own.
var parts = [][]block{{
	{performance, "setup", "table peers", mainSetupBlock},
	{readme, "figures", "million/table latency/table table peers", headlineBlock},
	{performance, "million", "million/table", millionBlock},
	{performance, "latency", "latency/table", latencyBlock},
	{performance, "ladder", "ladder", ladderBlock},
	{performance, "services", "services", servicesBlock},
	{performance, "throughput", "table", throughputBlock},
	{performance, "replication", "table", replicationBlock},
	{performance, "tls", "table", tlsBlock},
	{performance, "languages", "sdks", languagesBlock},
	{performance, "kafka", "peers", kafkaBlock},
	{performance, "nats", "peers", natsBlock},
	{performance, "hops", "hops", hopsBlock},
}, {
	{performance, "long-setup", "replicas restart transactions rabbitmq drivers wide", setupBlock},
	{performance, "replicas", "replicas", replicasBlock},
	{performance, "restart", "restart", restartBlock},
	{performance, "transactions", "transactions", transactionsBlock},
	{performance, "rabbitmq", "rabbitmq", rabbitMQBlock},
	{performance, "drivers", "drivers", driversBlock},
	{performance, "wide", "wide", wideBlock},
}, {
	{benchReadme, "simulated", "simulated", simulatedBlock},
}, {
	{performance, "failures", "failures/failures failures_others/failures", failuresBlock},
	{performance, "sdk-failures", "failures_sdks/failures", sdkFailuresBlock},
}}

// fellBehind replaces a latency that would only measure a backlog.
const fellBehind = "fell behind"

// keptUp reports whether a fixed rate was sustained. The margin is for the wait for a short run's last responses.
func keptUp(rate report.Figure, offered float64) bool { return rate.Median >= 0.95*offered }

// rawSync names the result for a write and fsync without a broker.
const rawSync = "raw write+fdatasync, p50"

// millionFigure looks up a figure of the fixed load of a million messages a second.
func (r *results) millionFigure(what string) report.Figure {
	return r.figureOf(&r.million, "million-bulk", what)
}

func (r *results) millionKeptUp() bool { return keptUp(r.millionFigure(figureRate), 1e6) }

func millionBlock(r *results) string {
	p50, p99 := spread(r.millionFigure("p50")), spread(r.millionFigure("p99"))
	p999 := r.tableTail(&r.million, "million-bulk", figureRate, 1000)
	if !r.millionKeptUp() {
		p50, p99, p999 = fellBehind, fellBehind, fellBehind
	}
	return table(row{"Acknowledged messages/s", "p50 (ms)", "p99 (ms)", "p99.9 (ms)"},
		row{number(r.millionFigure(figureRate).Median), p50, p99, p999}) + r.footnote(&r.million)
}

func throughputBlock(r *results) string {
	return table(
		row{"Workload", "Messages/s"},
		row{"Prebuilt batches of 1,000, 128 partitions", spread(r.figure("batch-sync", "broker"))},
		row{"Go SDK, one consumer", spread(r.figure("fetch-sdk", "records that may be kept"))},
		row{"Go SDK, one consumer with `ConsumerReuse`", spread(r.figure("fetch-sdk", "broker and client"))},
		row{"Go SDK, 32 workers, 16 partitions", spread(r.figure("queue", "catching up"))},
	) + r.footnote(&r.table)
}

func tlsBlock(r *results) string {
	share := func(what string) string {
		f := r.figure("tls", what)
		return fmt.Sprintf("%.0f%% (%.0f%% to %.0f%%)", 100*f.Median, 100*f.Low, 100*f.High)
	}
	return table(
		row{"Workload", "Share of plaintext throughput"},
		row{"Batches of 1,000", share("batches of 1000, of plain")},
		row{"One message per request", share("single messages, of plain")},
	) + r.footnote(&r.table)
}

func latencyBlock(r *results) string {
	c := &r.latency
	percentiles := func(label, name string) row {
		return row{label, spread(r.figureOf(c, name, "p50")), spread(r.figureOf(c, name, "p99")), r.tableTail(c, name, "broker", 1)}
	}
	return table(
		row{"", "p50 (ms)", "p99 (ms)", "p99.9 (ms)"},
		row{"The disk alone: one write and fsync", spread(r.figureOf(c, "one-sync", rawSync)), "", ""},
		percentiles("One broker", "one-sync"),
		percentiles("Three replicas", "cluster-one"),
	) + r.footnote(c)
}

// hopsBlock leaves out the p99, because one stall decides it in a short run at these rates.
func hopsBlock(r *results) string {
	c, header := &r.hops, row{"Latency (ms)"}
	if len(c.Rows) == 0 {
		r.err = errors.New("hops.json has no results")
		return ""
	}
	for _, path := range hopPaths {
		header = append(header, path.name)
	}
	var rows []row
	for _, measured := range c.Rows {
		if strings.HasSuffix(measured.Name, "p99") {
			continue
		}
		cells := row{measured.Name}
		for _, path := range hopPaths {
			switch f := measured.Figure(path.name); {
			case f == nil:
				cells = append(cells, fellBehind)
			case len(f.Values) < c.Runs:
				cells = append(cells, fmt.Sprintf("%s; fell behind in %d of %d runs", spread(*f), c.Runs-len(f.Values), c.Runs))
			default:
				cells = append(cells, spread(*f))
			}
		}
		rows = append(rows, cells)
	}
	return table(header, rows...) + r.footnote(c, c.Rows[0].Notes...)
}

// ladderBlock leaves out a step that overloaded the broker or the client, because its latency only measures the backlog.
func ladderBlock(r *results) string {
	var rows []row
	for _, s := range r.ladder.Steps {
		if l := s.Broker.Latency; s.Sustained() && s.Broker.Limited == nil {
			rows = append(rows, row{number(s.Offered), number(s.Broker.Workload.BatchRecords), number(l.P50), number(l.P99),
				latencyTail(l), fmt.Sprintf("%.2f", s.Broker.BrokerCPUSeconds/s.Broker.Seconds)})
		}
	}
	return table(row{"Messages/s", "Per request", "p50 (ms)", "p99 (ms)", "p99.9 (ms)", "Broker CPU (cores)"}, rows...) +
		"\n\n" + r.measuredApart(r.ladder.Environment)
}

func replicationBlock(r *results) string {
	replicas := func(label, name string) row {
		return row{label, spread(r.figure(name, "factor 1 on the same nodes")),
			spread(r.figure(name, "factor 3"))}
	}
	return table(
		row{"Messages/s on three nodes", "One replica", "Three replicas"},
		replicas("Batches of 1,000", "cluster-batch"),
		replicas("One message per request", "cluster-single"),
	) + r.footnote(&r.table)
}

func kafkaBlock(r *results) string {
	rate := func(key string) string { return spread(r.rate("clients", key)) }
	return table(
		row{"Broker", "fsync before ack", "Messages/s"},
		row{"PulseMQ", "yes", rate("sync")},
		row{"Kafka, default settings", "no", rate("kafka")},
		row{"Kafka, `flush.messages=1`", "yes", rate("kafka-flush")},
	) + r.footnote(&r.peers, fastest(&r.peers, "clients", "kafka").Notes...)
}

func natsBlock(r *results) string {
	line := func(label, fsync, key string) row {
		_, spreadOver, _ := strings.Cut(fastest(&r.peers, "singles", key).Name, ", ")
		return row{label, fsync, spreadOver, spread(r.rate("singles", key))}
	}
	return table(
		row{"Broker", "fsync before ack", "Spread over", "Messages/s"},
		line("PulseMQ", "yes", "sync"),
		line("JetStream, default settings", "no", "nats"),
		line("JetStream, `sync_interval: always`", "yes", "nats-always"),
	) + r.footnote(&r.peers, fastest(&r.peers, "singles", "nats").Notes...)
}

func languagesBlock(r *results) string {
	var rows []row
	for _, l := range languages {
		for _, c := range l.clients {
			cells := row{l.title, c.name}
			for _, phase := range phases {
				name, cell := l.name+", "+phase, ""
				if c.native() || phase != "work" || findFigure(&r.sdks, name, c.name) != nil {
					cell = spread(r.figureOf(&r.sdks, name, c.name))
				}
				cells = append(cells, cell)
			}
			rows = append(rows, cells)
		}
	}
	return table(row{"Language", "Client", "Producer, messages/s", "Consumer, messages/s", "Worker, jobs/s"}, rows...) +
		r.footnote(&r.sdks)
}

// rabbitMQBlock leaves out the p99, because a repeat can reverse the brokers' order.
func rabbitMQBlock(r *results) string {
	c := &r.rabbitMQ
	var rows []row
	for _, nodes := range queueNodes {
		for _, workload := range queueWorkloads {
			if workload == queueP99 {
				continue
			}
			cell := func(broker string) string { return spread(r.figureOf(c, queueRow(nodes, workload), broker)) }
			rows = append(rows, row{fmt.Sprint(nodes), workload, cell(namePulseMQ), cell(nameRabbitMQ)})
		}
	}
	version := strings.Join(c.Row(queueRow(1, queueLive)).Notes, "")
	return table(row{"Nodes", "Workload", namePulseMQ, version}, rows...) +
		fmt.Sprintf("\n\nThe backlog of %s is filled and drained once.\n%s",
			c.Row(queueRow(1, queueDrain)).Workload, r.measuredApart(c.Environment))
}

func simulatedBlock(r *results) string {
	c := &r.simulated
	var rows []row
	for _, s := range simulations {
		cells := row{s.name, spread(r.figureOf(c, s.name, figureRate)), "", ""}
		if p99 := findFigure(c, s.name, "p99"); p99 != nil {
			cells[2], cells[3] = spread(*p99), recordedTail(c, s.name, "p99.9")
		}
		rows = append(rows, cells)
	}
	return table(row{"Simulation", "Simulated messages/s", "Simulated p99 (ms)", "Simulated p99.9 (ms)"}, rows...) +
		"\n\nThe storage engine's rows come from `segment/latencytest`, and measure one simulated second.\n" +
		"Simulated with PulseMQ " + c.Environment.Version + "."
}

func transactionsBlock(r *results) string {
	c := &r.transactions
	var rows []row
	for _, measured := range c.Rows {
		cells := row{measured.Name, "", "", ""}
		for i, broker := range []string{namePulseMQ, nameKafkaFsync, nameKafka} {
			if f := measured.Figure(broker); f != nil {
				cells[1+i] = spread(*f)
			}
		}
		if measured.Name != diskAlone {
			rows = append(rows, cells)
		}
	}
	return table(row{"Client and workload", "PulseMQ (ms)", "Kafka with fsync (ms)", "Kafka without (ms)"}, rows...) +
		fmt.Sprintf("\n\n%s\n%s", strings.Join(c.Row(diskAlone).Notes, " "), r.measuredApart(c.Environment))
}

type row []string

// table formats a Markdown table.
func table(header row, rows ...row) string {
	line := func(cells row) string { return "| " + strings.Join(cells, " | ") + " |" }
	lines := []string{line(header), strings.Repeat("|---", len(header)) + "|"}
	for _, cells := range rows {
		lines = append(lines, line(cells))
	}
	return strings.Join(lines, "\n")
}

// spread formats a figure's median and range.
func spread(f report.Figure) string {
	if len(f.Values) == 1 {
		return number(f.Median)
	}
	return fmt.Sprintf("%s (%s to %s)", number(f.Median), number(f.Low), number(f.High))
}

// number rounds to three significant digits and adds thousands separators.
func number(v float64) string {
	if v < 100 {
		return fmt.Sprintf("%.3g", v)
	}
	step := math.Pow(10, math.Floor(math.Log10(v))-2)
	return report.Grouped(int64(math.Round(v/step) * step))
}
