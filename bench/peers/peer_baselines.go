package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/workload"
)

const (
	recordOverhead = 8 // approximate bytes per record besides its value
	journalBytes   = 64 << 20
	segmentBytes   = 1 << 30

	// The disk's bandwidth is measured with writes of about 1 MB.
	bandwidthBatch, bandwidthInFlight = 4096, 16

	diskAlone   = "the disk alone"
	figureFsync = "one write and fsync"
)

// rawDisk does one direct write per request. Single messages overwrite an existing file, like a
// journal. Batches go to new files, like segments, with the same retention as a broker.
func rawDisk(operation ceiling.Operation) func(context.Context, *turn) (measureFunc, error) {
	return func(_ context.Context, t *turn) (measureFunc, error) {
		return func(ctx context.Context, s shape) (o outcome, _ error) {
			if s.batch == 0 { // a client chooses its own batches, so its limit is the bandwidth
				s.batch, s.connections = bandwidthBatch, bandwidthInFlight
			}
			measure := ceiling.Retained{Kept: int(s.retentionBytes / segmentBytes),
				NewFiles: ceiling.NewFiles{Dir: t.dir, Files: t.partitions, FileBytes: segmentBytes}}.Measure
			if s.batch == 1 {
				file, err := ceiling.Disk{Dir: t.dir, FileBytes: journalBytes}.Open(ctx)
				if err != nil {
					return o, err
				}
				defer file.Close()
				measure = file.Measure
			}
			if err := t.settle(ctx, s); err != nil {
				return o, err
			}
			m, err := measure(ctx, ceiling.Access{Operation: operation, InFlight: s.connections,
				Bytes: ceiling.Align(s.batch * (recordBytes + recordOverhead))}, s.duration)
			if err != nil {
				return o, err
			}
			o.Acked, o.Took = m.Operations*int64(s.batch), m.Took
			for _, operations := range m.BySecond {
				o.BySecond = append(o.BySecond, float64(operations)*float64(s.batch))
			}
			o.setLatency(report.LatencyOf(m.Latency))
			return o, nil
		}, nil
	}
}

// measureFsync records the median time of a write and its fsync, without a broker.
func (f *fixture) measureFsync(ctx context.Context, bytes int, duration time.Duration) error {
	file, err := ceiling.Disk{Dir: f.dir, FileBytes: 4 << 20}.Open(ctx)
	if err != nil {
		return err
	}
	defer file.Close()
	m, err := file.Measure(ctx, ceiling.Access{Operation: ceiling.WriteSync, InFlight: 1, Bytes: ceiling.Align(bytes)}, duration)
	if err == nil {
		f.record(diskAlone, figureFsync, report.UnitMillis, float64(m.Latency.ValueAtQuantile(50))/1000)
	}
	return err
}

// noOpServer is pulsebench echo, which acknowledges messages and stores nothing.
func noOpServer(_ context.Context, t *turn) (measureFunc, error) {
	server, err := t.start(filepath.Join(t.programs, "pulsebench"), "echo", "--partitions", fmt.Sprint(t.partitions))
	return func(ctx context.Context, s shape) (outcome, error) {
		return t.produce(ctx, s, workload.Workload{Brokers: server.Address, TopicName: "peers", NoReadBack: true})
	}, err
}
