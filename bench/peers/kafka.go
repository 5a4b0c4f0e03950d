package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Kafka and PulseMQ speak the same protocol, so both are measured with Kafka's and librdkafka's own
// tools (kafka_load.go). Those send a fixed number of records, whereas a Peer sends for a duration.

// The brokers. The last one differs only in its flush setting, and runs only ProducerPerformance.
const (
	sideOurs = iota
	sideKafka
	sideKafkaFlush
)

var kafkaSides = [...]string{"PulseMQ, sync", "Kafka", "Kafka, flush at each message"}

// kafkaOptions are the flags of `peers kafka`.
type kafkaOptions struct {
	programs, clients, dir string
	runs, records, idle    int
	idleTime               time.Duration
}

// addFlags declares the flags that all commands with Kafka's clients share.
func (o *kafkaOptions) addFlags(flags *flag.FlagSet) {
	flags.StringVar(&o.programs, "programs", "bin", "`directory` with pulsemq")
	flags.StringVar(&o.dir, "dir", ".", "`directory` on the disk to measure")
	flags.StringVar(&o.clients, "clients", "bin/kafka",
		"`directory` created by tools/kafka/install")
	flags.IntVar(&o.runs, "runs", 5, "runs per broker; the median is reported")
}

// runKafka is the command `peers kafka`.
func runKafka(ctx context.Context, args []string, out, log io.Writer) (err error) {
	flags := flag.NewFlagSet("peers kafka", flag.ContinueOnError)
	flags.SetOutput(log)
	var o kafkaOptions
	o.addFlags(flags)
	flags.IntVar(&o.records, "records", 1_500_000, "records of 256 bytes in each measurement")
	flags.IntVar(&o.idle, "idle", 100, "idle consumers, with ten partitions each")
	flags.DurationVar(&o.idleTime, "idle-time", 10*time.Second,
		"how long each run observes the idle consumers")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if o.runs < 1 || o.runs > runsMax || o.records < 1 || o.idle < 1 || o.idleTime <= 0 {
		return fmt.Errorf("-runs %d, -records %d, -idle %d, -idle-time %v: all must be positive, and -runs at most %d",
			o.runs, o.records, o.idle, o.idleTime, runsMax)
	}
	if o.dir, err = os.MkdirTemp(o.dir, "peers-"); err != nil {
		return err
	}
	defer os.RemoveAll(o.dir)
	table := &kafkaTable{log: log, sides: len(kafkaSides)}
	if err := o.measure(ctx, table); err != nil {
		return err
	}
	_, err = io.WriteString(out, table.String())
	return err
}

// measure alternates between the brokers, which keep running. The first round is a warmup for
// Kafka's JIT compiler and does not count.
func (o *kafkaOptions) measure(ctx context.Context, table *kafkaTable) (err error) {
	var loads []*kafkaLoad
	for side := range kafkaSides {
		s, failed := o.start(ctx, side)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, s.kill()) }()
		loads = append(loads, &kafkaLoad{kafkaOptions: o, side: side, server: s,
			table: &kafkaTable{log: io.Discard}})
	}
	for round := range 1 + o.runs {
		for _, l := range loads {
			if l.rates(ctx, round); l.err != nil {
				return fmt.Errorf("%s: %w", kafkaSides[l.side], l.err)
			}
			l.table = table
		}
	}
	for _, l := range loads[:sideKafkaFlush] {
		if l.idleShare(ctx); l.err != nil {
			return fmt.Errorf("%s: %w", kafkaSides[l.side], l.err)
		}
	}
	return nil
}

func (o *kafkaOptions) start(ctx context.Context, side int) (*server, error) {
	dir := filepath.Join(o.dir, fmt.Sprint(side))
	switch side {
	case sideOurs:
		return startForKafka(ctx, o.programs, dir)
	case sideKafka:
		return startKafka(ctx, o.clients, dir)
	}
	return startKafka(ctx, o.clients, dir, "log.flush.interval.messages=1")
}

// kafkaTable has a row for each figure, in the order in which they were first measured.
type kafkaTable struct {
	log   io.Writer
	sides int // how many of kafkaSides have a column
	rows  []kafkaRow
}

type kafkaRow struct {
	name   string
	values [len(kafkaSides)][]float64
}

func (t *kafkaTable) add(name string, side int, value float64) {
	fmt.Fprintf(t.log, "%s: %s: %.1f\n", kafkaSides[side], name, value)
	i := slices.IndexFunc(t.rows, func(r kafkaRow) bool { return r.name == name })
	if i < 0 {
		i, t.rows = len(t.rows), append(t.rows, kafkaRow{name: name})
	}
	t.rows[i].values[side] = append(t.rows[i].values[side], value)
}

// String formats the medians and ranges, and PulseMQ's ratio to each other broker.
func (t *kafkaTable) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "| | %s |\n|%s\n", strings.Join(kafkaSides[:t.sides], " | "),
		strings.Repeat("---|", 1+t.sides))
	for _, row := range t.rows {
		fmt.Fprintf(&b, "| %s |", row.name)
		var ours float64
		for side, values := range row.values[:t.sides] {
			if slices.Sort(values); len(values) > 0 {
				middle := (values[(len(values)-1)/2] + values[len(values)/2]) / 2
				fmt.Fprintf(&b, " %.1f (%.1f to %.1f)", middle, values[0], values[len(values)-1])
				if side == sideOurs {
					ours = middle
				} else {
					fmt.Fprintf(&b, "; ours %.2fx", ours/middle)
				}
			}
			b.WriteString(" |")
		}
		b.WriteString("\n")
	}
	return b.String()
}
