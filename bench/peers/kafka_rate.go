package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// rateWorkloads are the workloads of `peers kafka-rate`.
var rateWorkloads = []fixedRate{{rate: 50_000, partitions: 100}, {rate: 20_000, partitions: 1000}}

// declareKafkaRate is the suite that compares PulseMQ and Kafka at fixed rates, through franz-go.
func declareKafkaRate(flags *flag.FlagSet) func(context.Context, *fixture) error {
	duration := flags.Duration("duration", 6*time.Second, "duration of each run")
	warmup := flags.Duration("warmup", 20*time.Second,
		"duration of each broker's warmup for each workload, which is reported separately")
	only := flags.Int("partitions", 0, "run only the workload with this many partitions: 100 or 1000")
	return func(ctx context.Context, f *fixture) error {
		workloads := slices.DeleteFunc(slices.Clone(rateWorkloads),
			func(w fixedRate) bool { return *only != 0 && w.partitions != *only })
		if len(workloads) == 0 {
			return fmt.Errorf("-partitions %d: must be 100 or 1000", *only)
		}
		f.report.Duration = duration.Seconds()
		ours, oursErr := f.startPulseMQ(ctx)
		kafka, kafkaErr := f.startKafka(ctx, f.path("kafka"))
		err := cmp.Or(oursErr, kafkaErr)
		for i := 0; i < len(workloads) && err == nil; i++ {
			err = workloads[i].compare(ctx, f, *warmup, *duration, rateSide{namePulseMQ, ours}, rateSide{nameKafka, kafka})
		}
		f.addRatios(namePulseMQ, nameKafka)
		return err
	}
}

type rateSide struct {
	name   string
	broker *process.Process
}

// compare warms up the brokers, and then lets them take turns.
func (w fixedRate) compare(ctx context.Context, f *fixture, warmup, duration time.Duration, sides ...rateSide) error {
	row := func(what string) string { return f.report.Row(fmt.Sprint(w, ", ", what)).Name }
	cpu, p50, p99 := row("broker CPU per message"), row("end-to-end p50"), row("end-to-end p99")
	var clients []*rateClient
	for _, s := range sides {
		c, err := w.connect(ctx, s.broker.Kafka)
		if err != nil {
			return fmt.Errorf("%v: connect to %s: %w", w, s.name, err)
		}
		defer c.close()
		began := time.Now()
		latencies, err := c.run(ctx, warmup)
		if err != nil {
			return fmt.Errorf("%v: warm up %s: %w", w, s.name, err)
		}
		if l := report.LatencyOf(latencies); warmup > 0 {
			f.report.Row(p99).RecordWarmup(s.name, float64(l.Count)/time.Since(began).Seconds(), l)
		}
		clients = append(clients, c)
	}
	for range f.runs {
		for i, s := range sides {
			var latencies *hdrhistogram.Histogram
			var used time.Duration
			err := f.filterSteal(func() (err error) {
				used, err = cpuDuring(s.broker, func() (err error) {
					latencies, err = clients[i].run(ctx, duration)
					return err
				})
				return err
			})
			if err != nil {
				return fmt.Errorf("%v: %s: %w", w, s.name, err)
			}
			l := report.LatencyOf(latencies)
			f.record(cpu, s.name, report.UnitMicros, 1e6*used.Seconds()/float64(l.Count))
			f.record(p50, s.name, report.UnitMillis, l.P50)
			f.record(p99, s.name, report.UnitMillis, l.P99)
		}
	}
	return nil
}
