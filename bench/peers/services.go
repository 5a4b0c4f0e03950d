package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	figureBrokerCPU = "brokers' CPU per message"
	figureBusy      = "CPU use of brokers and clients"
)

// services are three new nodes and their clients. Their fixture stops them.
type services struct {
	nodes []*process.Process
	pairs []hopClients                // each is a producer and a consumer
	ready func(context.Context) error // as in hopClients
}

// serviceSuite measures many clients that each send a few messages, on PulseMQ and on the minimal broker.
type serviceSuite struct {
	hopLoad
	count int // of producers, and of consumers
}

func declareServices(flags *flag.FlagSet) func(context.Context, *fixture) error {
	s := new(serviceSuite)
	flags.IntVar(&s.rate, "rate", 2000, "messages per second of all producers together")
	flags.IntVar(&s.count, "count", 100, "number of producers, and of consumers")
	flags.DurationVar(&s.warmup, "warmup", 5*time.Second, "duration of the warmup before each run, which is reported separately")
	flags.DurationVar(&s.duration, "duration", 10*time.Second, "duration of each run")
	return allOrNothing(s.compare)
}

// compare lets the paths take turns.
func (s *serviceSuite) compare(ctx context.Context, f *fixture) error {
	if s.count < clusterNodes || s.count > widePartitions { // each node needs a consumer, and each consumer a partition
		return fmt.Errorf("-count %d: must be from %d to %d", s.count, clusterNodes, widePartitions)
	} else if err := checkHopRate(s.rate); err != nil {
		return err
	}
	f.report.Duration = s.duration.Seconds()
	f.record(rowOffered, figureRate, report.UnitRecords, float64(s.rate))
	f.report.Row(rowOffered).Workload = fmt.Sprintf("%d producers and %[1]d consumers", s.count)
	for _, path := range slices.Repeat(servicePaths, f.runs) {
		if err := f.nestedRun(func(f *fixture) error { return s.measure(ctx, f, path) }); err != nil {
			return fmt.Errorf("%s: %w", path.name, err)
		}
	}
	for _, path := range servicePaths[1:] {
		f.addRatios(path.name, nameMinimal)
	}
	return nil
}

// measure does one run. Its CPU times cover only the steady state.
func (s *serviceSuite) measure(ctx context.Context, f *fixture, path servicePath) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	started, err := path.start(ctx, f, s.count)
	if err != nil {
		return err
	}
	syscall.Sync() // so that the previous run's writes don't slow this one
	var brokers, clients time.Duration
	l := s.hopLoad
	l.stallsAllowed = true
	l.aroundSteady = func(run func()) error {
		f.steal.EndSetup()
		before, beforeErr := started.cpuTime()
		clientsBefore := report.CPUTime()
		run()
		after, afterErr := started.cpuTime()
		brokers, clients = after-before, report.CPUTime()-clientsBefore
		return cmp.Or(beforeErr, afterErr)
	}
	warmup, steady, err := l.run(ctx, hopClients{send: started.send, receive: started.receive, ready: started.ready})
	if err != nil {
		return err
	}
	messages := float64(steady.latency.Count)
	f.record(figureRate, path.name, report.UnitRecords, steady.rate)
	f.record("p50", path.name, report.UnitMillis, steady.latency.P50)
	f.record("p99", path.name, report.UnitMillis, steady.latency.P99)
	f.record(figureBrokerCPU, path.name, report.UnitMicros, 1e6*brokers.Seconds()/messages)
	f.record(figureBusy, path.name, report.UnitCores, (brokers+clients).Seconds()/messages*steady.rate)
	f.recordTail("p99.9", path.name, steady.latency.P999, messages)
	f.report.Row("p99").RecordWarmup(path.name, warmup.rate, warmup.latency)
	return nil
}

func (s services) cpuTime() (sum time.Duration, _ error) {
	for _, node := range s.nodes {
		usage, err := host.UsageOf(node.PID())
		if err != nil {
			return 0, err
		}
		sum += usage.CPU
	}
	return sum, nil
}

// send lets the producers take turns.
func (s services) send(ctx context.Context, message []byte) error {
	return roundRobin(s.pairs, message).send(ctx, message)
}

// roundRobin selects an element by a message's number.
func roundRobin[T any](all []T, message []byte) T {
	return all[binary.BigEndian.Uint64(hopKey(message))%uint64(len(all))]
}

// receive runs all consumers, and passes one message at a time to handle.
func (s services) receive(ctx context.Context, handle func([]byte)) error {
	var handling sync.Mutex
	consumers, ctx := errgroup.WithContext(ctx)
	for _, pair := range s.pairs {
		consumers.Go(func() error {
			return pair.receive(ctx, func(message []byte) {
				handling.Lock()
				defer handling.Unlock()
				handle(message)
			})
		})
	}
	return consumers.Wait()
}
