package main

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
)

// kafkaLoad runs programs against a broker. After the first error it does nothing.
type kafkaLoad struct {
	*kafkaOptions
	side   int
	server *server
	table  *kafkaTable
	err    error
}

// Patterns for the programs' summaries. %d is the record count, and the groups are records per
// second and p99.
const (
	javaProduced    = `(?m)^%d records sent, ([\d.]+) records/sec.* (\d+) ms 99th`
	javaConsumed    = `(?m), %d, .*, ([\d.]+)$` // without the time to join
	rdkafkaProduced = ` %d delivered \(offset -?\d+, 0 failed\) in \d+ms: (\d+) msgs/s`
	rdkafkaConsumed = ` %d messages \(\d+ bytes\) consumed in \d+ms: (\d+) msgs/s`
)

// rates runs each program once, on topics of this round.
func (l *kafkaLoad) rates(ctx context.Context, round int) {
	topic := l.create(ctx, fmt.Sprint("java-", round), 4)
	l.rate("ProducerPerformance", javaProduced, l.java(ctx,
		"ProducerPerformance --topic %s --num-records %d --record-size 256 --throughput -1",
		topic, l.records))
	if l.side == sideKafkaFlush {
		return
	}
	l.rate("ConsumerPerformance", javaConsumed, l.java(ctx,
		"ConsumerPerformance --topic %s --num-records %d --timeout 60000", topic, l.records))
	// Without the two settings the program sleeps for whole seconds, whatever the broker does.
	topic = l.create(ctx, fmt.Sprint("librdkafka-", round), 4)
	l.rate("rdkafka_performance -P", rdkafkaProduced,
		l.rdkafka(ctx, "-P -t %s -s 256 -a -1 -c %d -X linger.ms=5", topic, l.records))
	l.rate("rdkafka_performance -C", rdkafkaConsumed,
		l.rdkafka(ctx,
			"-C -t %s -p 0 -p 1 -p 2 -p 3 -o beginning -c %d -X fetch.queue.backoff.ms=5",
			topic, l.records))
}

func (l *kafkaLoad) create(ctx context.Context, topic string, partitions int) string {
	l.run(l.java(ctx, "TopicCommand --create --topic %s --partitions %d", topic, partitions))
	return topic
}

// rate runs a program, which must handle all records. The CPU times show whether the client or the
// broker was the bottleneck.
func (l *kafkaLoad) rate(name, summary string, command *exec.Cmd) {
	syscall.Sync() // otherwise Kafka's page cache would be written in another turn
	before := l.cpuTime()
	numbers := l.numbers(command, summary)
	broker := l.cpuTime() - before
	if l.err != nil {
		return
	}
	client := command.ProcessState.UserTime() + command.ProcessState.SystemTime()
	l.table.add(name+", 1,000 records/s", l.side, numbers[0]/1000)
	if len(numbers) > 1 {
		l.table.add(name+", p99 in ms", l.side, numbers[1])
	}
	l.table.add(name+", broker's CPU ns per record", l.side, float64(broker)/float64(l.records))
	l.table.add(name+", client's CPU ns per record", l.side, float64(client)/float64(l.records))
}

// idleShare measures the broker's CPU use, as a percentage of a core, for an idle consumer group.
func (l *kafkaLoad) idleShare(ctx context.Context) {
	l.create(ctx, "idle", 10*l.idle)
	for i := 0; i < l.idle && l.err == nil; i++ {
		consumer := l.rdkafka(ctx, "-G idle -t idle -q")
		if l.err = consumer.Start(); l.err == nil {
			defer func() { _, _ = consumer.Process.Kill(), consumer.Wait() }()
		}
	}
	l.awaitIdleGroup(ctx, 30)
	for run := 0; run < l.runs && l.err == nil; run++ {
		before := l.cpuTime()
		select {
		case <-time.After(l.idleTime):
		case <-ctx.Done():
		}
		l.table.add("idle consumers, % of a core", l.side,
			100*float64(l.cpuTime()-before)/float64(l.idleTime))
	}
	l.awaitIdleGroup(ctx, 1)
}

// awaitIdleGroup fails unless all consumers form a stable group within the given number of checks.
func (l *kafkaLoad) awaitIdleGroup(ctx context.Context, looks int) {
	stable, state := regexp.MustCompile(fmt.Sprintf(`Stable +%d\b`, l.idle)), ""
	for range looks {
		state = l.run(l.java(ctx,
			"consumer.group.ConsumerGroupCommand --describe --group idle --state"))
		if l.err != nil || stable.MatchString(state) {
			return
		}
	}
	l.err = fmt.Errorf("the idle consumers did not form a stable group:\n%s", state)
}

func (l *kafkaLoad) java(ctx context.Context, format string, args ...any) *exec.Cmd {
	return exec.CommandContext(ctx, "java", append([]string{"-Xmx512M", "-Duser.language=en",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", l.clients + "/kafka/*"},
		strings.Fields("org.apache.kafka.tools."+fmt.Sprintf(format,
			args...)+" --bootstrap-server "+l.server.address)...)...)
}

func (l *kafkaLoad) rdkafka(ctx context.Context, format string, args ...any) *exec.Cmd {
	return exec.CommandContext(ctx, l.clients+"/librdkafka/examples/rdkafka_performance",
		append(strings.Fields(fmt.Sprintf(format, args...)), "-b", l.server.address)...)
}

func (l *kafkaLoad) run(command *exec.Cmd) string {
	if l.err != nil {
		return ""
	}
	out, err := command.CombinedOutput()
	if err != nil {
		l.err = fmt.Errorf("%s: %w\n%s", command, err, out)
	}
	return string(out)
}

// numbers runs a program and reads its summary; %d in the pattern is the number of records.
func (l *kafkaLoad) numbers(command *exec.Cmd, pattern string) []float64 {
	out, summary := l.run(command), regexp.MustCompile(fmt.Sprintf(pattern, l.records))
	numbers, found := make([]float64, summary.NumSubexp()), summary.FindStringSubmatch(out)
	if found == nil && l.err == nil {
		l.err = fmt.Errorf("%s did not process all %d records:\n%s", command, l.records, out)
	}
	for i := 0; i < len(numbers) && l.err == nil; i++ {
		numbers[i], l.err = strconv.ParseFloat(found[i+1], 64)
	}
	return numbers
}

// cpuTime returns the broker's CPU time so far.
func (l *kafkaLoad) cpuTime() time.Duration {
	var usage host.Usage
	if l.err == nil {
		usage, l.err = host.UsageOf(l.server.command.Process.Pid)
	}
	return usage.CPU
}
