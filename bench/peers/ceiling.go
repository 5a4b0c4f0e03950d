package main

import (
	"context"
	"io"
	"path/filepath"
	"strconv"

	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/workload"
	"github.com/pulsemq/pulsemq/proto"
)

// The baselines without a broker take turns like any other contestant.

const (
	recordOverhead = 8 // approximate bytes per record besides its value
	journalBytes   = 64 << 20
	segmentBytes   = 1 << 30
)

// disk does one direct write per request. Single messages overwrite an existing file, like a
// journal. Batches go to new files, like segments, with the same retention as a broker.
type disk struct {
	selfChecked
	operation ceiling.Operation
	dir       string
}

func (d *disk) Start(_ context.Context, dir string) error {
	d.dir = dir
	return nil
}

func (d *disk) Publish(ctx context.Context, w Workload) (o Outcome, _ error) {
	measure := ceiling.Retained{Kept: int(w.RetentionBytes / segmentBytes),
		NewFiles: ceiling.NewFiles{Dir: d.dir, Files: w.Partitions,
			FileBytes: segmentBytes}}.Measure
	if w.BatchRecords == 1 {
		file, err := ceiling.Disk{Dir: d.dir, FileBytes: journalBytes}.Open(ctx)
		if err != nil {
			return Outcome{}, err
		}
		defer file.Close()
		measure = file.Measure
	}
	access := ceiling.Access{Operation: d.operation, InFlight: w.Connections,
		Bytes: ceiling.Align(w.BatchRecords * (w.RecordBytes + recordOverhead))}
	m, err := measure(ctx, access, w.Duration)
	if err != nil {
		return Outcome{}, err
	}
	o.Acked, o.Took = m.Operations*int64(w.BatchRecords), m.Took
	for _, operations := range m.BySecond {
		o.BySecond = append(o.BySecond, float64(operations)*float64(w.BatchRecords))
	}
	o.setLatency(report.LatencyOf(m.Latency))
	return o, nil
}

func (d *disk) Stop() error { return nil }

// echo is pulsebench's no-op server.
type echo struct {
	selfChecked
	programs string // directory
	server   *server
}

func (e *echo) Start(ctx context.Context, _ string) (err error) {
	e.server, err = startServer(ctx, filepath.Join(e.programs, "pulsebench"), "echo",
		"--listen", "127.0.0.1:0", "--partitions", strconv.Itoa(partitions))
	return err
}

func (e *echo) Publish(ctx context.Context, w Workload) (Outcome, error) {
	spec := workload.Workload{Brokers: e.server.address, TopicName: "peers", NoReadBack: true,
		Acks: proto.AcksDurable, RecordBytes: w.RecordBytes, BatchRecords: w.BatchRecords,
		Connections: w.Connections, InFlight: w.InFlight, Duration: w.Duration}
	spec.Begin("")
	run, err := spec.Open(ctx, io.Discard)
	if err != nil {
		return Outcome{}, err
	}
	result, _, err := run.Produce(ctx)
	if err != nil {
		return Outcome{}, err
	}
	return outcomeOf(result), nil
}

func (e *echo) Stop() error { return e.server.kill() }
