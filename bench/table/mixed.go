package table

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
)

// smallArgs is the latency-sensitive producer of the mixed rows.
var smallArgs = []string{"produce", "--record-size=256", "--batch-records=1", "--connections=1",
	"--in-flight=256", "--partitions=1", "--durability=sync", "--rate=200"}

const (
	smallProducer = "latency of 200 single messages per second, `sync`, with and without "

	// backgroundMax limits the background work of a mixed row.
	backgroundMax = 10 * time.Minute

	// mixedProcs is the least GOMAXPROCS in a mixed row. It exceeds the number of busy goroutines, so
	// that the small producer does not wait behind the background load inside this program.
	mixedProcs = 32

	// mixedSamplesMin is the number of latency samples below which a run gets a warning.
	mixedSamplesMin = 20
)

// background is the work that competes with the small producer.
type background struct {
	begin func(context.Context) error // returns once the work is under way; may be nil
	run   func(context.Context) error // returns when the work is done
}

// mixed does one run of a row in which a small producer shares the broker with other work. It
// measures the producer alone, and then for as long as the work lasts.
func (t *Table) mixed(ctx context.Context, row *report.Row, small runSpec, work background) error {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(max(mixedProcs, runtime.GOMAXPROCS(0))))
	ctx, cancel := context.WithTimeout(ctx, backgroundMax)
	defer cancel()
	aloneSpec := small
	aloneSpec.args = lasting(small.args, t.Duration)
	alone, err := t.measure(ctx, aloneSpec)
	if err != nil {
		return err
	}
	during, done := context.WithCancel(ctx)
	defer done()
	small.args, small.until = lasting(small.args, backgroundMax), during
	measureSmall, err := t.prepare(ctx, small)
	if err != nil {
		return err
	}
	if work.begin != nil {
		if err := work.begin(ctx); err != nil {
			return err
		}
	}
	var took time.Duration
	worked := make(chan error)
	go func() {
		began := time.Now()
		err := work.run(ctx)
		took = time.Since(began)
		done()
		worked <- err
	}()
	beside, err := measureSmall(ctx)
	if err != nil {
		cancel()
	}
	if err := errors.Join(err, <-worked); err != nil {
		return err
	}
	if n := beside.Latency.Count; n < mixedSamplesMin {
		row.Notes = append(row.Notes, fmt.Sprintf(
			"run %d: too few samples (%d), because the background load was short; raise --fetch-size or --duration",
			nextRun(row), n))
	}
	row.Record(figureSlowdown, report.UnitShare, beside.Latency.P50/alone.Latency.P50)
	row.Record("p50 alone", report.UnitMillis, alone.Latency.P50)
	runs{beside}.addLatencies(row)
	row.Record("duration of the background load", report.UnitSeconds, took.Seconds())
	return nil
}

// mixedWithLoad is like mixed for work that is a run of its own, and returns that run's result.
func (t *Table) mixedWithLoad(ctx context.Context, row *report.Row, s runSpec) (result *report.Result, err error) {
	measure, err := t.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	err = t.mixed(ctx, row, runSpec{server: s.server, args: smallArgs},
		background{run: func(ctx context.Context) (err error) {
			result, err = measure(ctx)
			return err
		}})
	return result, err
}

// measureMixedBulk measures the small producer while another topic receives large batches.
func measureMixedBulk(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	// Reading the batches back, or deleting them, would be a different background load.
	topic := t.newTopic()
	args := with(batchArgs, "--durability=sync", "--topic="+topic)
	bulk := runSpec{server: broker, args: lasting(args, t.Duration), keep: true,
		countOnly: true}
	if err := t.warmUp(ctx, row, runSpec{label: "bulk writer", server: broker, countOnly: true, args: args}); err != nil {
		return err
	}
	row.Notes = []string{"the bulk writer's records are not read back; their count comes from the offsets"}
	return t.repeat(row, func() error {
		alone, err := t.measure(ctx, bulk)
		if err != nil {
			return err
		}
		beside, err := t.mixedWithLoad(ctx, row, bulk)
		if err == nil {
			row.Record("bulk writer", report.UnitBytes, beside.MegabytesPerSecond)
			row.Record(figureBulkKept, report.UnitShare, beside.RecordsPerSecond/alone.RecordsPerSecond)
		}
		return errors.Join(err, t.deleteTopic(ctx, broker, topic))
	})
}

// measureMixedCold measures the small producer while a consumer reads a log that is in no cache.
func measureMixedCold(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	if err := t.fill(ctx, broker, fetchTopic, fetchPartitions, t.FetchBytes, fetchFill...); err != nil {
		return err
	}
	return t.repeat(row, func() error {
		if err := broker.RestartCold(); err != nil {
			return err
		}
		result, err := t.mixedWithLoad(ctx, row, runSpec{server: broker, keep: true, args: coldArgs})
		if err == nil {
			row.Record("cold reader", report.UnitBytes, result.MegabytesPerSecond)
		}
		return err
	})
}
