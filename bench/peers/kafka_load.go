package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// kafkaRows are what is measured, in the order of kafkaFigures.
var kafkaRows = [...]struct{ name, aim string }{
	{"ProducerPerformance, 1,000 records/s", "3x; 5x with flush"},
	{"ProducerPerformance, p99 in ms", "at most 0.2x"},
	{"ProducerPerformance, broker's processor time in ns a record", ""},
	{"ConsumerPerformance, 1,000 records/s", "1.5x"},
	{"rdkafka_performance produces, 1,000 records/s", "2x"},
	{"rdkafka_performance consumes, 1,000 records/s", "2x"},
	{"idle consumers, % of a core", "at most 2"},
}

type kafkaFigures [len(kafkaRows)]float64

// kafkaLoad runs programs against a broker. After the first error it does nothing.
type kafkaLoad struct {
	clients       string // folder
	records, idle int

	address string
	pid     int // of the broker
	err     error
}

// idleTime is how long consumers get to form their group, and then how long they are watched.
const idleTime = 20 * time.Second

// measure fails unless each program has sent or read all records.
func (l *kafkaLoad) measure(ctx context.Context) (kafkaFigures, error) {
	produce := func(topic string) []float64 {
		return l.numbers(l.java(ctx,
			"ProducerPerformance --topic %s --num-records %d --record-size 256 --throughput -1",
			topic, l.records), `(?m)^%d records sent, ([\d.]+) records/sec.* (\d+) ms 99th`)
	}
	consume := func(topic string) []float64 { // the rate without the time to join
		return l.numbers(l.java(ctx,
			"ConsumerPerformance --topic %s --num-records %d --timeout 60000",
			topic, l.records), `(?m), %d, .*, ([\d.]+)$`)
	}
	for _, topic := range []string{"warm-up", "java", "librdkafka"} {
		l.run(l.java(ctx, "TopicCommand --create --topic %s --partitions 4", topic))
	}
	produce("warm-up")
	consume("warm-up")
	before := l.processorTime()
	produced := produce("java")
	cost := float64(l.processorTime()-before) / float64(l.records)
	figures := kafkaFigures{produced[0] / 1000, produced[1], cost, consume("java")[0] / 1000,
		l.numbers(l.rdkafka(ctx, "-P -t librdkafka -s 256 -a -1 -c %d", l.records),
			` %d delivered \(offset -?\d+, 0 failed\) in \d+ms: (\d+) msgs/s`)[0] / 1000,
		l.numbers(l.rdkafka(ctx, "-C -t librdkafka -p 0 -p 1 -p 2 -p 3 -o beginning -c %d",
			l.records),
			` %d messages \(\d+ bytes\) consumed in \d+ms: (\d+) msgs/s`)[0] / 1000,
		l.idleShare(ctx)}
	return figures, l.err
}

// idleShare is the percentage of a core that the broker takes for a group with nothing to read.
func (l *kafkaLoad) idleShare(ctx context.Context) float64 {
	l.run(l.java(ctx, "TopicCommand --create --topic idle --partitions %d", 10*l.idle))
	for i := 0; i < l.idle && l.err == nil; i++ {
		consumer := l.rdkafka(ctx, "-G idle -t idle -q")
		if l.err = consumer.Start(); l.err == nil {
			defer func() { _, _ = consumer.Process.Kill(), consumer.Wait() }()
		}
	}
	var times [2]time.Duration
	for i := 0; i < len(times) && l.err == nil; i++ {
		select {
		case <-time.After(idleTime):
		case <-ctx.Done():
		}
		times[i] = l.processorTime()
	}
	state := l.run(l.java(ctx,
		"consumer.group.ConsumerGroupCommand --describe --group idle --state"))
	if l.err == nil && !regexp.MustCompile(fmt.Sprintf(`Stable +%d\b`, l.idle)).MatchString(state) {
		l.err = fmt.Errorf("the idle consumers are no stable group:\n%s", state)
	}
	return 100 * float64(times[1]-times[0]) / float64(idleTime)
}

func (l *kafkaLoad) java(ctx context.Context, format string, args ...any) *exec.Cmd {
	return exec.CommandContext(ctx, "java", append([]string{"-Xmx512M", "-Duser.language=en",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", l.clients + "/kafka/*"},
		strings.Fields("org.apache.kafka.tools."+fmt.Sprintf(format,
			args...)+" --bootstrap-server "+l.address)...)...)
}

func (l *kafkaLoad) rdkafka(ctx context.Context, format string, args ...any) *exec.Cmd {
	return exec.CommandContext(ctx, l.clients+"/librdkafka/examples/rdkafka_performance",
		append(strings.Fields(fmt.Sprintf(format, args...)), "-b", l.address)...)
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
		l.err = fmt.Errorf("%s has not handled %d records:\n%s", command, l.records, out)
	}
	for i := 0; i < len(numbers) && l.err == nil; i++ {
		numbers[i], l.err = strconv.ParseFloat(found[i+1], 64)
	}
	return numbers
}

// processorTime is what the broker has used so far: utime and stime of proc_pid_stat(5).
func (l *kafkaLoad) processorTime() time.Duration {
	var stat []byte
	var user, system time.Duration
	if l.err == nil {
		stat, l.err = os.ReadFile(fmt.Sprintf("/proc/%d/stat", l.pid))
	}
	if l.err == nil {
		_, l.err = fmt.Sscan(strings.Join(strings.Fields(string(stat))[13:15], " "), &user, &system)
	}
	return (user + system) * 10 * time.Millisecond
}
