package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
)

// rateWorkloads are the workloads of `peers kafka-rate`.
var rateWorkloads = []fixedRate{{rate: 50_000, partitions: 100}, {rate: 20_000, partitions: 1000}}

// kafkaRateOptions are the flags of `peers kafka-rate`.
type kafkaRateOptions struct {
	kafkaOptions
	duration, warmup time.Duration
}

// runKafkaRate compares PulseMQ and Kafka at fixed rates, through franz-go.
func runKafkaRate(ctx context.Context, args []string, out, log io.Writer) (err error) {
	flags := flag.NewFlagSet("peers kafka-rate", flag.ContinueOnError)
	flags.SetOutput(log)
	var o kafkaRateOptions
	o.addFlags(flags)
	flags.DurationVar(&o.duration, "duration", 6*time.Second, "duration of each run")
	flags.DurationVar(&o.warmup, "warmup", 20*time.Second,
		"Kafka's untimed warmup for each workload; PulseMQ warms up for a quarter of this time")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if o.runs < 1 || o.runs > runsMax || o.duration <= 0 || o.warmup <= 0 {
		return fmt.Errorf("-runs %d, -duration %v, -warmup %v: all must be positive, and -runs at most %d",
			o.runs, o.duration, o.warmup, runsMax)
	}
	if o.dir, err = os.MkdirTemp(o.dir, "peers-"); err != nil {
		return err
	}
	defer os.RemoveAll(o.dir)
	var servers []*server
	for side := range sideKafkaFlush {
		s, failed := o.start(ctx, side)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, s.kill()) }()
		servers = append(servers, s)
	}
	table := &kafkaTable{log: log, sides: len(servers)}
	for _, w := range rateWorkloads {
		if err := o.compare(ctx, w, servers, table); err != nil {
			return fmt.Errorf("%v: %w", w, err)
		}
	}
	_, err = io.WriteString(out, table.String())
	return err
}

// compare warms up the brokers, and then lets them take turns.
func (o *kafkaRateOptions) compare(ctx context.Context, w fixedRate, servers []*server,
	table *kafkaTable) error {
	var clients []*rateClient
	for side, s := range servers {
		c, err := w.connect(ctx, s.address)
		if err != nil {
			return fmt.Errorf("%s: %w", kafkaSides[side], err)
		}
		defer c.close()
		clients = append(clients, c)
		warmup := o.warmup
		if side == sideOurs { // it has no code to compile
			warmup /= 4
		}
		if _, err := c.run(ctx, warmup); err != nil {
			return fmt.Errorf("%s: warm up: %w", kafkaSides[side], err)
		}
	}
	for range o.runs {
		for side, c := range clients {
			syscall.Sync() // otherwise Kafka's page cache would be written during PulseMQ's turn
			pid := servers[side].command.Process.Pid
			before, beforeErr := host.UsageOf(pid)
			latencies, err := c.run(ctx, o.duration)
			after, afterErr := host.UsageOf(pid)
			if err := errors.Join(beforeErr, err, afterErr); err != nil {
				return fmt.Errorf("%s: %w", kafkaSides[side], err)
			}
			l := report.LatencyOf(latencies)
			table.add(fmt.Sprint(w, ", broker CPU per message in µs"), side,
				1e6*(after.CPU-before.CPU).Seconds()/float64(l.Count))
			table.add(fmt.Sprint(w, ", end-to-end p50 in ms"), side, l.P50)
			table.add(fmt.Sprint(w, ", end-to-end p99 in ms"), side, l.P99)
		}
	}
	return nil
}
