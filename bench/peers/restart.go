package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
)

const (
	figureLongest = "longest delay"
	figureRepeats = "repeated deliveries"
)

// A restartPath is a cluster with one producer and one consumer or worker.
type restartPath struct {
	name    string
	start   func(context.Context, *fixture) (*cluster, error)
	connect func(*cluster, context.Context, *fixture) (hopClients, error)
}

var restartPaths = []restartPath{
	{nameStream, startPulseMQCluster, onCluster(hopTopic.stream)},
	{nameQueue, startPulseMQCluster, onCluster(hopTopic.queue)},
	{nameFranz, startPulseMQCluster, defaultFranzHop},
	{nameKafkaFranz, startKafkaCluster, defaultFranzHop},
}

func onCluster(connect sdkHop) func(*cluster, context.Context, *fixture) (hopClients, error) {
	return func(c *cluster, ctx context.Context, f *fixture) (hopClients, error) {
		return connect(hopTopic{brokers: c.native, name: c.newTopic(), partitions: clusterPartitions, replicas: clusterNodes}, ctx, f)
	}
}

func defaultFranzHop(c *cluster, ctx context.Context, f *fixture) (hopClients, error) {
	return c.franzHop(ctx, f)
}

// restartSuite measures the longest time from a send to its consumer during a rolling restart.
type restartSuite struct {
	rate         int
	warmup, rest time.Duration
}

func declareRestart(flags *flag.FlagSet) func(context.Context, *fixture) error {
	s := new(restartSuite)
	flags.IntVar(&s.rate, "rate", 200, "messages per second")
	flags.DurationVar(&s.warmup, "warmup", 5*time.Second, "duration of the warmup before each run, which is reported separately")
	flags.DurationVar(&s.rest, "rest", 5*time.Second, "how long a node stays down, and the pause after it leads again")
	return allOrNothing(func(ctx context.Context, f *fixture) error {
		if err := errors.Join(f.needKafka(), checkHopRate(s.rate)); err != nil {
			return err
		}
		for _, path := range restartPaths {
			if err := f.nested(func(f *fixture) error { return s.measure(ctx, f, path) }); err != nil {
				return fmt.Errorf("%s: %w", path.name, err)
			}
		}
		return nil
	})
}

// measure starts a cluster, and restarts all of its nodes in each run.
func (s restartSuite) measure(ctx context.Context, f *fixture, path restartPath) error {
	c, err := path.start(ctx, f)
	l := hopLoad{rate: s.rate, warmup: s.warmup, duration: clusterNodes * 2 * (s.rest + readyWait),
		stallsAllowed: true, during: func(ctx context.Context) error { return s.roll(ctx, c) }}
	for run := 0; run < f.runs && err == nil; run++ {
		err = f.nestedRun(func(f *fixture) error {
			clients, err := path.connect(c, ctx, f)
			if err != nil {
				return err
			}
			warmup, rolling, err := l.run(ctx, clients)
			if err != nil {
				return err
			}
			row := f.report.Row(path.name)
			row.Workload, row.Notes = keyedLoad(s.rate), list(c.version, "")
			row.RecordWarmup("", warmup.rate, warmup.latency)
			f.record(path.name, figureLongest, report.UnitMillis, rolling.latency.Max)
			f.record(path.name, "p99", report.UnitMillis, rolling.latency.P99)
			f.record(path.name, figureRepeats, "messages", float64(rolling.repeats))
			return nil
		})
	}
	return err
}

func keyedLoad(rate int) string { return report.Grouped(int64(rate)) + " keyed messages a second" }

// roll restarts one node after another. Both brokers would take a minute or more to move leaders back,
// so roll requests that move, and its delay counts too.
func (s restartSuite) roll(ctx context.Context, c *cluster) error {
	rest := func() error { return sleep(ctx, s.rest) }
	for node := range clusterNodes {
		for _, step := range []func() error{
			func() error { return c.stop(node) },
			rest,
			func() error { return c.start(node) },
			func() error { return c.awaitInSync(ctx, 1) },
			c.balance,
			func() error { return c.awaitInSync(ctx, clusterNodes) },
			rest,
		} {
			if err := step(); err != nil {
				return fmt.Errorf("restart node %d: %w", node+1, err)
			}
		}
	}
	return nil
}
