package main

import (
	"context"
	"flag"
	"fmt"
	"math"
	"path/filepath"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const plainSend = "plain send"

// javaWorkloads are the commands of clients/Transactions.java with their labels.
var javaWorkloads = [...]struct{ command, label string }{
	{"plain", plainSend},
	{"records", "transaction"},
	{"offsets", "transaction with an offset"},
}

// transactions compares the latency of small transactions with plain sends and with Kafka.
type transactions struct {
	*fixture
	count           int
	warmup, backoff time.Duration
	withKafka       bool

	ours, kafka *process.Process // kafka is nil without withKafka
	java        []javaProgram
	versions    []string // of the Java clients
}

// recordMedian receives the median time of a client's workload.
type recordMedian func(client, workload string, median time.Duration)

func declareTransactions(flags *flag.FlagSet) func(context.Context, *fixture) error {
	t := new(transactions)
	flags.IntVar(&t.count, "count", 100, "sends or transactions per workload in each run")
	flags.DurationVar(&t.warmup, "warmup", 30*time.Second,
		"duration of each broker's warmup, which is reported separately")
	flags.DurationVar(&t.backoff, "backoff", time.Millisecond,
		"pause before a retry in Kafka and the Java clients, whose default is 20 ms for transactions")
	flags.BoolVar(&t.withKafka, "kafka", true, "also measure Kafka")
	return allOrNothing(func(ctx context.Context, f *fixture) error {
		if t.fixture = f; t.backoff < time.Millisecond {
			return fmt.Errorf("-backoff %v: must be at least 1ms", t.backoff)
		}
		err := t.start(ctx)
		for run := 0; run < t.runs && err == nil; run++ {
			err = t.filterSteal(func() error { return t.measure(ctx) })
		}
		// The Java clients check that each broker has their records and offsets.
		for _, broker := range []*process.Process{t.ours, t.kafka} {
			for i := 0; i < len(t.java) && broker != nil && err == nil; i++ {
				err = t.java[i](ctx, broker.Kafka+" verify 0", new(int64))
			}
		}
		t.addRatios(namePulseMQ, nameKafkaFsync)
		return err
	})
}

// start starts the clients and brokers, and lets the JVMs compile their code. Kafka warms up first,
// so that it can finish compiling before the first measurement.
func (t *transactions) start(ctx context.Context) (err error) {
	if err := t.needKafka(); err != nil {
		return err
	}
	for _, dir := range []string{"kafka", "clients-3.9"} {
		jars := filepath.Join(t.clients, dir)
		version := kafkaVersion(jars)
		if version == "" {
			return fmt.Errorf("%s has no Kafka client; run tools/system/kafka/install DIR java", jars)
		}
		// The optimizing compiler would need minutes to finish, and take CPU time from the brokers.
		java, err := t.startJava("-XX:TieredStopAtLevel=1", "-Xms256M", "-Xmx256M", "-cp", jars+"/*",
			"bench/peers/clients/Transactions.java", "java-"+version, fmt.Sprint(t.backoff.Milliseconds()))
		if err != nil {
			return err
		}
		t.java, t.versions = append(t.java, java), append(t.versions, version)
	}
	t.report.Row(diskAlone).Notes = []string{fmt.Sprintf("Each broker warms up for %g s, and Kafka retries after %d ms (its default is 20).",
		t.warmup.Seconds(), t.backoff.Milliseconds())} // this row comes before the rows that the warmup adds
	warmUp := func(broker *process.Process, name string) {
		for began := time.Now(); err == nil && time.Since(began) < t.warmup; {
			err = t.runJava(ctx, broker, func(client, workload string, median time.Duration) {
				t.recordWarmup(client+", "+workload, name, report.UnitMillis, report.Millis(median))
			})
		}
	}
	if t.ours, err = t.startPulseMQ(ctx); err == nil && t.withKafka {
		t.kafka, err = t.startKafka(ctx, t.path("kafka"), "metadata.max.idle.interval.ms=0", // no writes during other turns
			fmt.Sprint("add.partitions.to.txn.retry.backoff.ms=", t.backoff.Milliseconds()))
		warmUp(t.kafka, nameKafka)
	}
	warmUp(t.ours, namePulseMQ)
	return err
}

// measure runs every workload once on each broker. One Kafka process runs with and without fsync, so
// that both share the warmup.
func (t *transactions) measure(ctx context.Context) error {
	syscall.Sync() // otherwise Kafka's page cache would be written during PulseMQ's turn
	if err := t.measureFsync(ctx, 1, 50*time.Millisecond); err != nil {
		return err
	}
	if err := t.runJava(ctx, t.ours, t.recorder(namePulseMQ)); err != nil {
		return err
	}
	if err := runNative(ctx, t.ours.Address, t.count, t.recorder(namePulseMQ)); err != nil || t.kafka == nil {
		return err
	}
	for i, flushMessages := range []int64{1, math.MaxInt64} {
		if err := t.java[0](ctx, fmt.Sprint(t.kafka.Kafka, " flush ", flushMessages), new(int64)); err != nil {
			return err
		}
		if err := t.runJava(ctx, t.kafka, t.recorder([]string{nameKafkaFsync, nameKafka}[i])); err != nil {
			return err
		}
	}
	return nil
}

// recorder records one run of a broker. Each client's plain send must come before its transactions.
func (t *transactions) recorder(broker string) recordMedian {
	var plain time.Duration
	return func(client, workload string, median time.Duration) {
		row := client + ", " + workload
		t.record(row, broker, report.UnitMillis, report.Millis(median))
		if workload == plainSend {
			plain = median
		} else if broker == namePulseMQ {
			t.record(row, "relative to a plain send", report.UnitShare, float64(median)/float64(plain))
		}
	}
}

func (t *transactions) runJava(ctx context.Context, broker *process.Process, record recordMedian) error {
	for i, java := range t.java {
		for _, w := range javaWorkloads {
			var median time.Duration
			if err := java(ctx, fmt.Sprint(broker.Kafka, " ", w.command, " ", t.count), &median); err != nil {
				return err
			}
			record("Java "+t.versions[i], w.label, median)
		}
	}
	return nil
}
