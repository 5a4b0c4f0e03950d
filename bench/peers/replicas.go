package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
)

// A replicaSide is a broker with one level of durability.
type replicaSide struct {
	name, ackMeans string
	settings       []string // of the topic
}

var (
	ourReplicas   = []replicaSide{{namePulseMQ, "On disk on at least two nodes", nil}}
	kafkaReplicas = []replicaSide{
		{"Kafka without fsync (its default)", "In memory on all in-sync nodes, normally three", nil},
		{"Kafka, `flush.messages=1`", "On disk on all in-sync nodes, normally three", []string{"flush.messages=1"}},
	}
)

// replicaSuite compares three nodes of PulseMQ with three of Kafka, through franz-go.
type replicaSuite struct {
	rate                   int
	warmup, rest, duration time.Duration
}

func declareReplicas(flags *flag.FlagSet) func(context.Context, *fixture) error {
	s := new(replicaSuite)
	flags.IntVar(&s.rate, "rate", 200, "messages per second for the latency")
	flags.DurationVar(&s.warmup, "warmup", 30*time.Second,
		"duration of each cluster's warmup for each of the two loads, which is reported separately")
	flags.DurationVar(&s.rest, "rest", time.Second, "pause before each load, to let the disk settle")
	flags.DurationVar(&s.duration, "duration", 10*time.Second, "duration of each load in each run")
	return allOrNothing(func(ctx context.Context, f *fixture) error {
		if err := errors.Join(f.needKafka(), checkHopRate(s.rate)); err != nil {
			return err
		}
		f.report.Duration = s.duration.Seconds()
		if err := s.measure(ctx, f, startPulseMQCluster, ourReplicas); err != nil {
			return err
		}
		return s.measure(ctx, f, startKafkaCluster, kafkaReplicas)
	})
}

// measure starts a cluster, warms it up and lets the sides take turns.
func (s replicaSuite) measure(ctx context.Context, f *fixture, start func(context.Context, *fixture) (*cluster, error),
	sides []replicaSide) error {
	return f.nested(func(f *fixture) error {
		c, err := start(ctx, f)
		if warmup := s; err == nil && s.warmup > 0 {
			warmup.duration = s.warmup
			warmup.rate *= 10 // a JVM compiles a method only after thousands of calls
			err = warmup.turn(ctx, f, c, sides[0], f.nested, f.recordWarmup)
		}
		for turn := 0; turn < f.runs*len(sides) && err == nil; turn++ {
			err = s.turn(ctx, f, c, sides[turn%len(sides)], f.nestedRun, f.record)
		}
		return err
	})
}

// turn measures the latency and then the peak rate, each with a new topic and new clients.
func (s replicaSuite) turn(ctx context.Context, f *fixture, c *cluster, side replicaSide,
	run func(func(*fixture) error) error, record func(row, figure, unit string, value float64)) error {
	row := f.report.Row(side.name)
	row.Workload = fmt.Sprintf("%s. Each cluster warms up for up to %g s per load", keyedLoad(s.rate), s.warmup.Seconds())
	row.Notes = list(c.version, "")
	err := run(func(f *fixture) error {
		if err := s.settle(ctx, f); err != nil {
			return err
		}
		clients, err := c.franzHop(ctx, f, side.settings...)
		if err != nil {
			return err
		}
		_, steady, err := hopLoad{rate: s.rate, warmup: min(s.duration, 2*time.Second), duration: s.duration,
			stallsAllowed: true}.run(ctx, clients)
		if err == nil {
			record(side.name, "p50", report.UnitMillis, steady.latency.P50)
			record(side.name, "p99", report.UnitMillis, steady.latency.P99)
		}
		return err
	})
	if err == nil {
		err = run(func(f *fixture) error {
			if err := s.settle(ctx, f); err != nil {
				return err
			}
			rate, err := s.peak(ctx, f, c, side)
			if err == nil {
				record(side.name, figureRate, report.UnitRecords, rate)
			}
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("%s: %w", side.name, err)
	}
	return nil
}

// settle waits until the disk has finished the previous load, which may have been a discarded peak.
func (s replicaSuite) settle(ctx context.Context, f *fixture) error {
	if s.rest == 0 {
		return nil
	}
	defer f.steal.EndSetup()
	syscall.Sync() // otherwise Kafka's page cache would be written during the next load
	return cmp.Or(sleep(ctx, s.rest), host.Quiet(ctx, f.dir))
}

// peak returns the rate of one producer without a limit. It fails unless every message is acknowledged
// with the next offset of its partition.
func (s replicaSuite) peak(ctx context.Context, f *fixture, c *cluster, side replicaSide) (float64, error) {
	topic, err := c.createTopic(ctx, side.settings...)
	if err != nil {
		return 0, err
	}
	producer, err := c.connect(f, kgo.MetadataMinAge(100*time.Millisecond)) // new partitions have no leader at first
	if err != nil {
		return 0, err
	}
	ctx, expire := context.WithTimeout(ctx, s.duration+rateDrainMax)
	defer expire()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var next [clusterPartitions]atomic.Int64
	acknowledged := func(r *kgo.Record, err error) {
		if err != nil {
			fail(err)
		} else if want := next[r.Partition].Add(1) - 1; r.Offset != want {
			fail(fmt.Errorf("partition %d acknowledged offset %d, want %d", r.Partition, r.Offset, want))
		}
	}
	value := make([]byte, recordBytes)
	sendFor := func(duration time.Duration) (rate float64) {
		const step = 1000
		began, sent := time.Now(), 0
		for ; sent == 0 || time.Since(began) < duration && sent < peakRecordsMax/clusterNodes && ctx.Err() == nil; sent += step {
			for range step {
				producer.Produce(ctx, &kgo.Record{Topic: topic, Value: value}, acknowledged)
			}
		}
		if err := producer.Flush(ctx); err != nil {
			fail(err)
		}
		return float64(sent) / time.Since(began).Seconds()
	}
	sendFor(s.duration / 10) // connects to the leaders
	rate := sendFor(s.duration)
	return rate, cmp.Or(context.Cause(ctx), c.deleteTopic(ctx, topic))
}
