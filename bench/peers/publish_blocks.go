package main

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/bench/report"
)

// blocks are the generated parts of the documents.
var blocks = []struct {
	file, name string
	reports    string // that the block needs, separated by spaces
	render     func(*results) string
}{
	{readme, "figures", "table peers", headlineBlock},
	{performance, "setup", "table peers", setupBlock},
	{performance, "sdk", "table peers", sdkBlock},
	{performance, "broker", "table peers", brokerBlock},
	{performance, "latency", "table", latencyBlock},
	{performance, "hops", "hops", hopsBlock},
	{performance, "services", "services", servicesBlock},
	{performance, "ladder", "ladder", ladderBlock},
	{performance, "loads", "loads/table", loadsBlock},
	{performance, "soak", "soak", soakBlock},
	{performance, "replication", "table", replicationBlock},
	{performance, "kafka", "peers", kafkaBlock},
	{performance, "nats", "peers", natsBlock},
	{performance, "languages", "sdks", languagesBlock},
	{performance, "wide", "wide", wideBlock},
	{performance, "rabbitmq", "rabbitmq", rabbitMQBlock},
	{performance, "drivers", "drivers", driversBlock},
	{performance, "restart", "restart", restartBlock},
	{performance, "replicas", "replicas", replicasBlock},
	{performance, "simulated", "simulated", simulatedBlock},
	{performance, "transactions", "transactions", transactionsBlock},
}

// fellBehind replaces a latency that would only measure a backlog.
const fellBehind = "fell behind"

// keptUp reports whether a fixed rate was sustained. The margin is for the wait for a short run's last responses.
func keptUp(rate report.Figure, offered float64) bool { return rate.Median >= 0.95*offered }

// rawSync names the result for a write and fsync without a broker.
const rawSync = "raw write+fdatasync, p50"

// diskDriver describes the driver that a broker with default settings chose.
func (r *results) diskDriver() string {
	name := map[string]string{"uring": "io_uring", "posix": "worker threads"}[r.peers.Environment.DiskDriver]
	if name == "" {
		r.err = errors.Join(r.err, errors.New("peers.json doesn't name the disk driver; run bench/publish compare"))
	}
	return name
}

func setupBlock(r *results) string {
	env := r.table.Environment
	versions := slices.Concat([]string{"PulseMQ " + env.Version}, fastest(&r.peers, "clients", "kafka").Notes,
		fastest(&r.peers, "singles", "nats").Notes)
	return fmt.Sprintf("- **Machine:** %s, %d cores, %.0f GiB of memory, %s, %s\n"+
		"- **Disk driver:** %s\n- **Versions:** %s\n- **Runs:** %d per workload, %g s each, on %s.%s",
		env.CPUModel, env.Cores, float64(env.Memory)/(1<<30), env.Kernel, env.FileSystem, r.diskDriver(),
		strings.Join(versions, ", "), r.table.Runs, r.table.Duration,
		env.Time.Format("January 2, 2006"), report.StealNote(r.coveredBySetup()...))
}

func sdkBlock(r *results) string {
	return table(
		row{"Workload", "Messages/s"},
		row{"One producer, 4 partitions", spread(r.rate("clients", "sync"))},
		row{"One consumer", spread(r.figure("fetch-sdk", "records that may be kept"))},
		row{"One consumer with `ConsumerReuse`",
			spread(r.figure("fetch-sdk", "broker and client"))},
		row{"Work queue, 32 workers, 16 partitions", spread(r.figure("queue", "catching up"))},
	)
}

func brokerBlock(r *results) string {
	return table(
		row{"Workload", "Messages/s", "MB/s"},
		row{"Batches of 1,000, 8 connections with 8 in flight each",
			spread(r.figure("batch-sync", "broker")),
			spread(r.figure("batch-sync", "broker, bytes"))},
		row{"The disk alone, with an fsync for every batch", "",
			spread(r.figure("batch-sync", "raw writes with fdatasync to new files"))},
		row{"One message per request, 64 connections with 32 in flight each",
			spread(r.rate("singles", "sync")), ""},
	)
}

func latencyBlock(r *results) string {
	percentiles := func(label, name string) row {
		return row{label, spread(r.figure(name, "p50")), spread(r.figure(name, "p99"))}
	}
	return table(
		row{"", "p50 (ms)", "p99 (ms)"},
		row{"The disk alone: one write and fsync", spread(r.figure("one-sync", rawSync)), ""},
		percentiles("One broker", "one-sync"),
		percentiles("Three replicas", "cluster-one"),
	)
}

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
	return table(header, rows...) + fmt.Sprintf("\n\nVersions: %s. Runs: %d, of %g s each.\n%s",
		strings.Join(c.Rows[0].Notes, ", "), c.Runs, c.Duration, r.measuredApart(c.Environment))
}

// ladderBlock leaves out a step that wasn't sustained, because its latency only measures the backlog.
func ladderBlock(r *results) string {
	var rows []row
	for _, s := range r.ladder.Steps {
		if l := s.Broker.Latency; s.Sustained() {
			rows = append(rows, row{number(s.Offered), number(s.Broker.Workload.BatchRecords), number(l.P50), number(l.P95),
				number(l.P99), number(l.P999), number(s.NoOp.Latency.P999), number(s.Disk.P999),
				fmt.Sprintf("%.2f", s.Broker.BrokerCPUSeconds/s.Broker.Seconds)})
		}
	}
	return table(row{"Messages/s", "Per request", "p50 (ms)", "p95 (ms)", "p99 (ms)", "p99.9 (ms)", "No-op server, p99.9",
		"Disk alone, p99.9", "Broker CPU (cores)"}, rows...) + "\n\n" + r.measuredApart(r.ladder.Environment)
}

func loadsBlock(r *results) string {
	load := func(label, name, rate string, offered float64) row {
		figure := func(what string) report.Figure { return r.figureOf(&r.loads, name, what) }
		if !keptUp(figure(rate), offered) {
			return row{label, number(figure(rate).Median) + " of " + number(offered), fellBehind, fellBehind}
		}
		return row{label, number(figure(rate).Median), spread(figure("p50")), spread(figure("p99"))}
	}
	return table(
		row{"Workload", "Messages/s", "p50 (ms)", "p99 (ms)"},
		load("Raw batches of 100 on 128 partitions, until the ack", "million", "rate", 1e6),
		load("100 producers and 100 consumers with three replicas, end to end", "cluster-clients", "end to end", 10_000),
	) + "\n\n" + r.measuredApart(r.loads.Environment)
}

// soakBlock summarizes the steps of each half of the run.
func soakBlock(r *results) string {
	steps := r.soak.Steps
	if len(steps) < 2 || slices.ContainsFunc(steps, func(s report.LadderStep) bool {
		return !s.Sustained() || s.Broker.BrokerResources == nil
	}) {
		r.err = errors.New("soak.json needs at least two steps, all sustained and with the broker's memory")
		return ""
	}
	half := func(label string, steps []report.LadderStep) row {
		var measured report.Row
		for _, s := range steps {
			measured.Record("p50", "", s.Broker.Latency.P50)
			measured.Record("p99", "", s.Broker.Latency.P99)
			measured.Record("memory", "", float64(s.Broker.BrokerResources.Resident)/1e6)
		}
		return row{label, spread(*measured.Figure("p50")), spread(*measured.Figure("p99")), spread(*measured.Figure("memory"))}
	}
	title := fmt.Sprintf("%d steps of %g s at %s messages/s", len(steps), steps[0].Seconds, number(steps[0].Offered))
	return table(row{title, "p50 (ms)", "p99 (ms)", "Memory (MB)"},
		half("First half", steps[:len(steps)/2]), half("Second half", steps[len(steps)/2:])) + "\n\n" + r.measuredApart(r.soak.Environment)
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
	)
}

func kafkaBlock(r *results) string {
	rate := func(key string) string { return spread(r.rate("clients", key)) }
	return table(
		row{"Broker", "fsync before ack", "Messages/s"},
		row{"PulseMQ", "yes", rate("sync")},
		row{"Kafka, default settings", "no", rate("kafka")},
		row{"Kafka, `flush.messages=1`", "yes", rate("kafka-flush")},
	)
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
	)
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
		fmt.Sprintf("\n\nRuns per client: %d. %s", r.sdks.Runs, r.measuredApart(r.sdks.Environment))
}

func rabbitMQBlock(r *results) string {
	c := &r.rabbitMQ
	var rows []row
	for _, nodes := range queueNodes {
		for _, workload := range queueWorkloads {
			cell := func(broker string) string { return spread(r.figureOf(c, queueRow(nodes, workload), broker)) }
			rows = append(rows, row{fmt.Sprint(nodes), workload, cell(namePulseMQ), cell(nameRabbitMQ)})
		}
	}
	version := strings.Join(c.Row(queueRow(1, queueLive)).Notes, "")
	return table(row{"Nodes", "Workload", namePulseMQ, version}, rows...) +
		fmt.Sprintf("\n\nThe backlog of %s is filled and drained once. Runs of the other workloads: %d, of %g s each.\n%s",
			c.Row(queueRow(1, queueDrain)).Workload, c.Runs, c.Duration, r.measuredApart(c.Environment))
}

func simulatedBlock(r *results) string {
	c := &r.simulated
	var rows []row
	for _, s := range simulations {
		cells := row{s.name, spread(r.figureOf(c, s.name, figureRate)), ""}
		if p99 := findFigure(c, s.name, "p99"); p99 != nil {
			cells[2] = spread(*p99)
		}
		rows = append(rows, cells)
	}
	return table(row{"Simulation", "Simulated messages/s", "Simulated p99 (ms)"}, rows...) +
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
		fmt.Sprintf("\n\n%s Runs: %d.\n%s", strings.Join(c.Row(diskAlone).Notes, " "), c.Runs, r.measuredApart(c.Environment))
}

// setupCovers reports whether the page's setup block describes a report's date, build and machine.
func (r *results) setupCovers(env report.Environment) bool {
	describe := func(e report.Environment) string {
		e.Steal = nil
		return measuredOn(e)
	}
	return len(r.table.Rows) > 0 && len(r.peers.Rows) > 0 && describe(env) == describe(r.table.Environment)
}

// coveredBySetup returns the environments whose discarded runs the setup block counts.
func (r *results) coveredBySetup() []report.Environment {
	covered := []report.Environment{r.table.Environment, r.peers.Environment}
	for _, env := range []report.Environment{r.loads.Environment, r.sdks.Environment, r.wide.Environment,
		r.rabbitMQ.Environment, r.hops.Environment, r.services.Environment, r.drivers.Environment, r.restart.Environment,
		r.replicas.Environment, r.transactions.Environment, r.ladder.Environment, r.soak.Environment} {
		if r.setupCovers(env) {
			covered = append(covered, env)
		}
	}
	return covered
}

// measuredApart is like measuredOn, but returns "" if the setup block already says the same.
func (r *results) measuredApart(env report.Environment) string {
	if r.setupCovers(env) {
		return ""
	}
	return measuredOn(env)
}

// measuredOn names the build and machine of a section that can be published separately from the setup.
func measuredOn(env report.Environment) string {
	return fmt.Sprintf("Measured on %s, with PulseMQ %s on %d cores (%s).", env.Time.Format("January 2, 2006"),
		env.Version, env.Cores, env.CPUModel) + report.StealNote(env)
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
