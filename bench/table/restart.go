package table

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/workload"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// restartActiveBytes is the size of each large partition's active segment, above the 64 MiB
	// that the threshold assumes. The data fills as many large partitions as it can, and the others
	// share the remainder.
	restartActiveBytes = 72 << 20
	restartLargeShare  = 0.9

	// restartResponseMax bounds the wait for every partition.
	restartResponseMax = 10 * time.Minute
)

// restartTopic is one of the two topics that the broker recovers.
type restartTopic struct {
	name       string
	partitions int
	bytes      int64
	batch      int // records
}

// restartTopics divides partitions and data.
func restartTopics(partitions int, bytes int64) []restartTopic {
	heavy := int64(float64(bytes) * restartLargeShare)
	large := min(max(int(heavy/restartActiveBytes), 1), partitions)
	topics := []restartTopic{{name: "pulsebench-restart-large", partitions: large, bytes: heavy,
		batch: 1000}}
	if small := partitions - large; small > 0 {
		topics = append(topics, restartTopic{name: "pulsebench-restart-small", partitions: small,
			bytes: bytes - heavy, batch: 100})
	}
	return topics
}

// arguments returns the produce arguments that fill the topic.
func (r *restartTopic) arguments(batchRecords int, records int64, more ...string) []string {
	return append([]string{"produce", "--topic=" + r.name,
		fmt.Sprintf("--partitions=%d", r.partitions), "--durability=sync", "--record-size=256",
		fmt.Sprintf("--batch-records=%d", batchRecords), "--records=" + number(records)}, more...)
}

// measureRestart kills a broker that has a lot of data and a full journal, and measures the time
// until every partition serves PRODUCE and FETCH again. It then verifies the last records
// acknowledged before the kill.
func measureRestart(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	topics := restartTopics(t.RestartPartitions, t.RestartBytes)
	row.Workload = fmt.Sprintf("recovery time after kill -9 with a full journal and %d partitions (%v in total; %d partitions have a 72 MiB active segment)",
		t.RestartPartitions, core.Size(t.RestartBytes), topics[0].partitions)
	for _, topic := range topics {
		if _, err := t.measure(ctx, runSpec{server: broker,
			args: topic.arguments(topic.batch, topic.bytes/256), keep: true}); err != nil {
			return fmt.Errorf("fill the log: %w", err)
		}
		t.logf("%s: %s is filled", row.Name, topic.name)
	}
	return t.repeat(row, func() error {
		var sent []*workload.Run
		for _, topic := range topics {
			// Small requests stay in the journal, and the kill follows immediately.
			r, err := t.sendUnverified(ctx, broker,
				topic.arguments(1, t.RestartJournal/int64(len(topics)), "--connections=16",
					"--in-flight=64"))
			if err != nil {
				return fmt.Errorf("fill the journal: %w", err)
			}
			sent = append(sent, r)
		}
		if err := broker.Kill(); err != nil {
			return err
		}
		start := time.Now()
		if err := broker.Start(); err != nil {
			return err
		}
		ready := time.Since(start)
		for _, topic := range topics {
			if err := probeAll(ctx, broker, topic.name); err != nil {
				return err
			}
		}
		row.Record(figureResponses, report.UnitSeconds, time.Since(start).Seconds())
		row.Record("until the log says ready", report.UnitSeconds, ready.Seconds())
		for _, r := range sent {
			if err := r.VerifyAt(ctx, broker.Address); err != nil {
				return fmt.Errorf("after the restart: %w", err)
			}
		}
		return nil
	})
}

// sendUnverified produces, and leaves reading back for later.
func (b *Bench) sendUnverified(ctx context.Context, server *host.Server, args []string) (*workload.Run,
	error) {
	w, err := b.Workload(append(args, "--brokers", server.Address))
	if err != nil {
		return nil, err
	}
	r, err := w.Open(ctx, b.Log)
	if err != nil {
		return nil, err
	}
	return r, r.Send(ctx)
}

// probeAll returns once every partition of a topic has stored and served a record.
func probeAll(ctx context.Context, server *host.Server, topic string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, restartResponseMax,
		errors.New("some partitions did not respond"))
	defer cancel()
	return load.Probe(ctx, server.Address, core.Version, topic)
}
