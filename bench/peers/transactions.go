package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/report"
)

// javaWorkloads are the commands of java/Transactions.java with their labels. The first one is the
// baseline of the others.
var javaWorkloads = [...]struct{ command, label string }{
	{"plain", plainSend},
	{"records", "transaction"},
	{"offsets", "transaction with an offset"},
}

const plainSend = "plain send"

// transactionBench is one invocation of `peers transactions`.
type transactionBench struct {
	kafkaOptions
	count           int
	warmup, backoff time.Duration
	withKafka       bool

	ours, kafka *server // kafka is nil without withKafka
	java        []*javaClient
	table       transactionTable
}

// runTransactions compares the latency of small transactions with plain sends and with Kafka.
func runTransactions(ctx context.Context, args []string, out, log io.Writer) (err error) {
	flags := flag.NewFlagSet("peers transactions", flag.ContinueOnError)
	flags.SetOutput(log)
	var b transactionBench
	b.addFlags(flags)
	flags.IntVar(&b.count, "count", 100, "sends or transactions per workload in each run")
	flags.DurationVar(&b.warmup, "warmup", 30*time.Second,
		"Kafka's untimed warmup; PulseMQ warms up for a quarter of this time")
	flags.DurationVar(&b.backoff, "backoff", time.Millisecond,
		"pause before a retry in Kafka and the Java clients, whose default is 20 ms for transactions")
	flags.BoolVar(&b.withKafka, "kafka", true, "also measure Kafka")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if b.runs < 1 || b.runs > runsMax || b.count < 1 || b.warmup <= 0 || b.backoff < time.Millisecond {
		return fmt.Errorf("-runs %d, -count %d, -warmup %v, -backoff %v: all must be positive, -runs at most %d, and -backoff at least 1ms",
			b.runs, b.count, b.warmup, b.backoff, runsMax)
	}
	if b.dir, err = os.MkdirTemp(b.dir, "peers-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.stop()) }()
	if err := b.start(ctx); err != nil {
		return err
	}
	if err := b.warmUp(); err != nil {
		return err
	}
	for run := range b.runs {
		fmt.Fprintf(log, "run %d of %d\n", run+1, b.runs)
		if err := b.measure(ctx); err != nil {
			return err
		}
	}
	if err := b.verify(); err != nil {
		return err
	}
	_, err = io.WriteString(out, b.table.String())
	return err
}

func (b *transactionBench) start(ctx context.Context) (err error) {
	if b.ours, err = startForKafka(ctx, b.programs, filepath.Join(b.dir, "pulsemq")); err != nil {
		return err
	}
	for _, jars := range []string{"kafka", "clients-3.9"} {
		c, err := startJavaClient(ctx, filepath.Join(b.clients, jars), b.backoff)
		if err != nil {
			return err
		}
		b.java = append(b.java, c)
	}
	if b.withKafka {
		b.kafka, err = startKafka(ctx, b.clients, filepath.Join(b.dir, "kafka"),
			fmt.Sprint("add.partitions.to.txn.retry.backoff.ms=", b.backoff.Milliseconds()),
			"metadata.max.idle.interval.ms=0") // no writes during PulseMQ's turns
	}
	awaitJournals(ctx, filepath.Join(b.dir, "pulsemq"))
	return err
}

func (b *transactionBench) stop() error {
	for _, c := range b.java {
		c.stop()
	}
	return errors.Join(b.ours.kill(), b.kafka.kill(), os.RemoveAll(b.dir))
}

// warmUp lets the JVMs compile their code. Kafka goes first, so that it can finish compiling before
// the first measurement.
func (b *transactionBench) warmUp() error {
	for _, s := range b.servers() {
		warmup := b.warmup
		if s == b.ours {
			warmup /= 4
		}
		for start := time.Now(); time.Since(start) < warmup; {
			if err := b.runJava(s, func(string, string, time.Duration) {}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *transactionBench) servers() []*server {
	if b.kafka == nil {
		return []*server{b.ours}
	}
	return []*server{b.kafka, b.ours}
}

// measure runs every workload once on each broker. One Kafka process serves both of its columns, so
// that they share the warmup.
func (b *transactionBench) measure(ctx context.Context) error {
	syscall.Sync() // otherwise Kafka's page cache would be written during PulseMQ's turn
	fsync, err := b.fsyncTime(ctx)
	if err != nil {
		return err
	}
	b.table.fsyncs = append(b.table.fsyncs, milliseconds(fsync))
	if err := b.runJava(b.ours, b.table.column(sideOurs)); err != nil {
		return err
	}
	if err := runNative(ctx, b.ours.native, b.count, b.table.column(sideOurs)); err != nil {
		return fmt.Errorf("the Go SDK: %w", err)
	}
	if b.kafka == nil {
		return nil
	}
	if err := b.runKafka(sideKafkaFlush, 1); err != nil {
		return err
	}
	return b.runKafka(sideKafka, math.MaxInt64)
}

func (b *transactionBench) runKafka(side int, flushMessages int64) error {
	if _, err := b.java[0].ask(b.kafka, "flush", flushMessages); err != nil {
		return err
	}
	return b.runJava(b.kafka, b.table.column(side))
}

// recordMedian receives the median time of a client's workload.
type recordMedian func(client, workload string, median time.Duration)

func (b *transactionBench) runJava(s *server, record recordMedian) error {
	for _, c := range b.java {
		for _, w := range javaWorkloads {
			median, err := c.ask(s, w.command, int64(b.count))
			if err != nil {
				return err
			}
			record("Java "+c.version, w.label, time.Duration(median))
		}
	}
	return nil
}

// verify checks that each broker has the records and offsets of the Java clients' transactions.
func (b *transactionBench) verify() error {
	for _, s := range b.servers() {
		for _, c := range b.java {
			if _, err := c.ask(s, "verify", 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// fsyncTime returns the median time of a small write and its fsync, without a broker.
func (b *transactionBench) fsyncTime(ctx context.Context) (time.Duration, error) {
	file, err := ceiling.Disk{Dir: b.dir, FileBytes: 4 << 20}.Open(ctx)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	m, err := file.Measure(ctx, ceiling.Access{Operation: ceiling.WriteSync, InFlight: 1,
		Bytes: ceiling.Align(1)}, 50*time.Millisecond)
	if err != nil {
		return 0, err
	}
	return time.Duration(m.Latency.ValueAtQuantile(50)) * time.Microsecond, nil
}

// transactionTable holds each run's medians, in milliseconds.
type transactionTable struct {
	rows   []transactionRow // each client's first row is its plain send
	fsyncs []float64
}

type transactionRow struct {
	client, workload string
	runs             [len(kafkaSides)][]float64
}

func (t *transactionTable) column(side int) recordMedian {
	return func(client, workload string, median time.Duration) {
		i := slices.IndexFunc(t.rows, func(r transactionRow) bool {
			return r.client == client && r.workload == workload
		})
		if i < 0 {
			i, t.rows = len(t.rows), append(t.rows, transactionRow{client: client, workload: workload})
		}
		t.rows[i].runs[side] = append(t.rows[i].runs[side], milliseconds(median))
	}
}

// String formats the medians of the runs. Ratios are computed within each run.
func (t *transactionTable) String() string {
	var b strings.Builder
	b.WriteString("| Client | Workload | PulseMQ (ms) | Relative to a plain send | Kafka with fsync (ms) " +
		"| Relative to Kafka with fsync | Kafka without fsync (ms) |\n|---|---|---|---|---|---|---|\n")
	var plain []float64
	for _, row := range t.rows {
		ours, flushing := row.runs[sideOurs], row.runs[sideKafkaFlush]
		relative := ratios(ours, plain)
		if row.workload == plainSend {
			plain, relative = ours, nil
		}
		fmt.Fprintf(&b, "| %s | %s |", row.client, row.workload)
		for _, cell := range [][]float64{ours, relative, flushing, ratios(ours, flushing), row.runs[sideKafka]} {
			fmt.Fprintf(&b, " %s |", medianAndRange(cell))
		}
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, "\nOne write and fsync on this disk, in ms: %s\n", medianAndRange(t.fsyncs))
	return b.String()
}

func ratios(values, baselines []float64) (out []float64) {
	for i, baseline := range baselines {
		out = append(out, values[i]/baseline)
	}
	return out
}

func medianAndRange(values []float64) string {
	if len(values) == 0 {
		return ""
	}
	f := report.NewFigure("", "", values, nil)
	return fmt.Sprintf("%.2f (%.2f to %.2f)", f.Median, f.Low, f.High)
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
