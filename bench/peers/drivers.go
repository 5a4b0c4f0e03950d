package main

import (
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/workload"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// The rows of `peers drivers`. Each has a figure for every driver.
const (
	rowOffered   = "offered rate"
	rowCold      = "cold"
	rowWarm      = "warm"
	rowSmallPeak = "peak with small batches"
	rowLargePeak = "peak with large batches"
)

const (
	smallBatch = 60 // messages, or 16 KB

	// peakShare is the default rate, relative to the peak with small batches.
	peakShare = 0.4

	// peakRecordsMax ends a run without a rate limit early, so that it can't fill a fast disk.
	peakRecordsMax = 30_000_000
)

// diskDrivers are values of storage.disk. A default container gets the second.
var diskDrivers = []string{"uring", "posix"}

// driverSuite measures cold latency, warm latency and peak throughput with each disk driver.
type driverSuite struct {
	rate                 float64
	rest, cold, duration time.Duration
}

func declareDrivers(flags *flag.FlagSet) func(context.Context, *fixture) error {
	s := new(driverSuite)
	flags.Float64Var(&s.rate, "rate", 0, "messages per second for the latency (default: 40% of the peak with io_uring)")
	flags.DurationVar(&s.rest, "rest", 5*time.Second, "idle time between the topic's creation and the load")
	flags.DurationVar(&s.cold, "cold", 3*time.Second, "duration of a new broker's first load")
	flags.DurationVar(&s.duration, "duration", 5*time.Second, "duration of each later load")
	return allOrNothing(func(ctx context.Context, f *fixture) error { return s.compare(ctx, f, diskDrivers) })
}

// A driverLoad is one step of a run. A rate of 0 is unlimited.
type driverLoad struct {
	row      string
	batch    int
	rate     float64
	duration time.Duration
}

func (s driverSuite) compare(ctx context.Context, f *fixture, drivers []string) error {
	peak := driverLoad{rowSmallPeak, smallBatch, 0, s.duration}
	if s.rate == 0 {
		outcomes, err := s.run(ctx, f, drivers[0], peak, peak) // the first one is the warmup
		if err != nil {
			return err
		}
		s.rate = peakShare * outcomes[1].rate()
	}
	f.report.Duration = s.duration.Seconds()
	f.record(rowOffered, figureRate, report.UnitRecords, s.rate)
	f.report.Row(rowCold).Workload = fmt.Sprintf("the first %g s", s.cold.Seconds())
	loads := []driverLoad{{rowCold, smallBatch, s.rate, s.cold}, {"warmup", smallBatch, s.rate, s.cold},
		{rowWarm, smallBatch, s.rate, s.duration}, peak, {rowLargePeak, 1000, 0, s.duration}}
	for turn := range f.runs * len(drivers) {
		driver := drivers[turn%len(drivers)]
		outcomes, err := s.run(ctx, f, driver, loads...)
		if err != nil {
			return fmt.Errorf("storage.disk=%s: %w", driver, err)
		}
		for i, l := range loads {
			if f.record(l.row, driver, report.UnitRecords, outcomes[i].rate()); l.rate > 0 {
				f.record(l.row+", p50", driver, report.UnitMillis, report.Millis(outcomes[i].P50))
				f.record(l.row+", p99", driver, report.UnitMillis, report.Millis(outcomes[i].P99))
				f.recordTail(l.row+", p99.9", driver, report.Millis(outcomes[i].P999), float64(outcomes[i].Acked)/float64(l.batch))
			}
		}
	}
	return nil
}

// run sends the loads to one topic of a new broker, one after another.
func (s driverSuite) run(ctx context.Context, f *fixture, driver string, loads ...driverLoad) (outcomes []outcome, err error) {
	err = f.nestedRun(func(f *fixture) error {
		outcomes = nil
		if s.rest > 0 { // the previous run has deleted gigabytes
			if err := host.Quiet(ctx, f.dir); err != nil {
				return err
			}
		}
		if err := f.measureFsync(ctx, smallBatch*(recordBytes+recordOverhead), s.duration/10); err != nil {
			return err
		}
		broker, err := f.startPulseMQ(ctx, "storage.disk="+driver)
		if err != nil {
			return err
		} else if got := diskDriverOf(broker); got != driver {
			return fmt.Errorf("the broker uses the driver %q; remove storage.disk from -set", got)
		}
		t := &turn{fixture: f, series: new(series)}
		topic := pulsemq.TopicSpec{Name: t.newTopic(), Partitions: widePartitions}
		if err = createTopic(ctx, broker.Address, topic); err == nil {
			err = sleep(ctx, s.rest)
		}
		f.steal.EndSetup()
		for i := 0; i < len(loads) && err == nil; i++ {
			var o outcome
			o, err = t.produce(ctx, loads[i].shape(), workload.Workload{Brokers: broker.Address, TopicName: topic.Name,
				Durability: "sync", Rate: loads[i].rate, CountOnly: true, NeedAck: true})
			outcomes = append(outcomes, o)
		}
		return err
	})
	return outcomes, err
}

func (l driverLoad) shape() shape {
	s := shape{batch: l.batch, connections: 8, inFlight: 256, duration: l.duration}
	if l.rate == 0 {
		s.inFlight, s.records = 32, peakRecordsMax
	}
	return s
}
