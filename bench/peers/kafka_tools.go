package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// Patterns for the programs' summaries. %d is the record count, and the groups are records per
// second and p99.
const (
	javaProduced    = `(?m)^%d records sent, ([\d.]+) records/sec.* (\d+) ms 99th`
	javaConsumed    = `(?m), %d, .*, ([\d.]+)$` // without the time to join
	rdkafkaProduced = ` %d delivered \(offset -?\d+, 0 failed\) in \d+ms: (\d+) msgs/s`
	rdkafkaConsumed = ` %d messages \(\d+ bytes\) consumed in \d+ms: (\d+) msgs/s`
)

// kafkaTools runs Kafka's and librdkafka's own programs against one broker. After the first error it
// does nothing.
type kafkaTools struct {
	*fixture
	name    string
	broker  *process.Process
	records int
	rounds  int  // including discarded ones
	warm    bool // the warmup round is over
	err     error
}

// declareKafkaTools is the suite in which the brokers keep running and take turns. The first round
// is a warmup, and is reported separately.
func declareKafkaTools(flags *flag.FlagSet) func(context.Context, *fixture) error {
	records := flags.Int("records", 1_500_000, "records of 256 bytes in each measurement")
	idle := flags.Int("idle", 100, "idle consumers, with ten partitions each")
	idleTime := flags.Duration("idle-time", 10*time.Second, "how long each run observes the idle consumers")
	return func(ctx context.Context, f *fixture) error {
		sides := []*kafkaTools{{name: namePulseMQ}, {name: nameKafka}, {name: nameKafkaFsync}}
		sides[0].broker, sides[0].err = f.startPulseMQ(ctx)
		sides[1].broker, sides[1].err = f.startKafka(ctx, f.path("kafka"))
		sides[2].broker, sides[2].err = f.startKafka(ctx, f.path("kafka"), "log.flush.interval.messages=1")
		failed := func() error { return cmp.Or(sides[0].err, sides[1].err, sides[2].err) }
		for round := 0; round <= f.runs && failed() == nil; round++ {
			for _, k := range sides {
				k.fixture, k.records, k.warm = f, *records, round > 0
				k.err = f.filterSteal(func() error { k.rates(ctx); return k.err })
			}
		}
		for i := 0; i < 2 && failed() == nil; i++ {
			sides[i].idle(ctx, *idle, *idleTime)
		}
		f.addRatios(namePulseMQ, nameKafka)
		f.addRatios(namePulseMQ, nameKafkaFsync)
		return failed()
	}
}

// rates runs each program once, on new topics.
func (k *kafkaTools) rates(ctx context.Context) {
	k.rounds++
	topic := k.create(ctx, fmt.Sprint("java-", k.rounds), 4)
	k.rate("ProducerPerformance", javaProduced, k.java(ctx,
		"ProducerPerformance --topic %s --num-records %d --record-size 256 --throughput -1", topic, k.records))
	if k.name == nameKafkaFsync { // only writes differ
		return
	}
	k.rate("ConsumerPerformance", javaConsumed, k.java(ctx,
		"ConsumerPerformance --topic %s --num-records %d --timeout 60000", topic, k.records))
	// Without the two settings the program sleeps for whole seconds, whatever the broker does.
	topic = k.create(ctx, fmt.Sprint("librdkafka-", k.rounds), 4)
	k.rate("rdkafka_performance -P", rdkafkaProduced,
		k.rdkafka(ctx, "-P -t %s -s 256 -a -1 -c %d -X linger.ms=5", topic, k.records))
	k.rate("rdkafka_performance -C", rdkafkaConsumed, k.rdkafka(ctx,
		"-C -t %s -p 0 -p 1 -p 2 -p 3 -o beginning -c %d -X fetch.queue.backoff.ms=5", topic, k.records))
}

func (k *kafkaTools) create(ctx context.Context, topic string, partitions int) string {
	k.run(k.java(ctx, "TopicCommand --create --topic %s --partitions %d", topic, partitions))
	return topic
}

// rate runs a program, which must handle all records. The CPU times show whether the client or the
// broker was the bottleneck.
func (k *kafkaTools) rate(program, summary string, command *exec.Cmd) {
	var out string
	broker, err := cpuDuring(k.broker, func() error { out = k.run(command); return nil })
	found := regexp.MustCompile(fmt.Sprintf(summary, k.records)).FindStringSubmatch(out)
	if found == nil {
		err = fmt.Errorf("%s did not process all %d records:\n%s", command, k.records, out)
	}
	if k.err = cmp.Or(k.err, err); k.err != nil {
		return
	}
	record := k.recordWarmup
	if k.warm {
		record = k.record
	}
	for i, text := range found[1:] {
		value, err := strconv.ParseFloat(text, 64)
		k.err = cmp.Or(k.err, err)
		record(program+[]string{"", ", p99"}[i], k.name, []string{report.UnitRecords, report.UnitMillis}[i], value)
	}
	client := command.ProcessState.UserTime() + command.ProcessState.SystemTime()
	record(program+", broker CPU per record", k.name, report.UnitMicros, 1e6*broker.Seconds()/float64(k.records))
	record(program+", client CPU per record", k.name, report.UnitMicros, 1e6*client.Seconds()/float64(k.records))
}

// idle measures the broker's CPU use for an idle consumer group.
func (k *kafkaTools) idle(ctx context.Context, consumers int, period time.Duration) {
	k.create(ctx, "idle", 10*consumers)
	for i := 0; i < consumers && k.err == nil; i++ {
		consumer := k.rdkafka(ctx, "-G idle -t idle -q")
		if k.err = consumer.Start(); k.err == nil {
			defer func() { _, _ = consumer.Process.Kill(), consumer.Wait() }()
		}
	}
	k.awaitStable(ctx, consumers, 30)
	for run := 0; run < k.runs && k.err == nil; run++ {
		var used time.Duration
		if used, k.err = cpuDuring(k.broker, func() error { return sleep(ctx, period) }); k.err == nil {
			k.record("idle consumers", k.name, "% of a core", 100*used.Seconds()/period.Seconds())
		}
	}
	k.awaitStable(ctx, consumers, 1)
}

// awaitStable fails unless the idle consumers form a stable group within a number of checks.
func (k *kafkaTools) awaitStable(ctx context.Context, consumers, checks int) {
	stable, state := regexp.MustCompile(fmt.Sprintf(`Stable +%d\b`, consumers)), ""
	for range checks {
		state = k.run(k.java(ctx, "consumer.group.ConsumerGroupCommand --describe --group idle --state"))
		if k.err != nil || stable.MatchString(state) {
			return
		}
	}
	k.err = fmt.Errorf("the idle consumers did not form a stable group on %s:\n%s", k.name, state)
}

func (k *kafkaTools) java(ctx context.Context, format string, args ...any) *exec.Cmd {
	words := strings.Fields("org.apache.kafka.tools." + fmt.Sprintf(format, args...) +
		" --bootstrap-server " + k.broker.Kafka)
	return exec.CommandContext(ctx, "java",
		append([]string{"-Xmx512M", "-Duser.language=en", quietJava, "-cp", k.clients + "/kafka/*"}, words...)...)
}

func (k *kafkaTools) rdkafka(ctx context.Context, format string, args ...any) *exec.Cmd {
	return exec.CommandContext(ctx, k.clients+"/librdkafka/examples/rdkafka_performance",
		append(strings.Fields(fmt.Sprintf(format, args...)), "-b", k.broker.Kafka)...)
}

func (k *kafkaTools) run(command *exec.Cmd) string {
	if k.err != nil {
		return ""
	}
	out, err := command.CombinedOutput()
	if err != nil {
		k.err = fmt.Errorf("%s: %s: %w\n%s", k.name, command, err, out)
	}
	return string(out)
}
