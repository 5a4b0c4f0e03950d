package table

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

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

// mixed collects the runs of a row in which a small producer shares the broker with other work.
type mixed struct {
	alone, beside []*report.Result
	seconds       []float64 // that the background work took
}

// run measures the small producer alone, and then for as long as the background work lasts.
func (m *mixed) run(ctx context.Context, t *Table, row *report.Row, small runSpec,
	work background) error {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(max(mixedProcs, runtime.GOMAXPROCS(0))))
	ctx, cancel := context.WithTimeout(ctx, backgroundMax)
	defer cancel()
	aloneSpec := small
	aloneSpec.args = with(small.args, durationArgs(t.Duration)...)
	alone, err := t.measure(ctx, aloneSpec)
	if err != nil {
		return err
	}
	during, done := context.WithCancel(ctx)
	defer done()
	small.args, small.until = with(small.args, durationArgs(backgroundMax)...), during
	measureSmall, err := t.prepare(ctx, small)
	if err != nil {
		return err
	}
	if work.begin != nil {
		if err := work.begin(ctx); err != nil {
			return err
		}
	}
	var (
		working       sync.WaitGroup
		backgroundErr error
	)
	working.Go(func() {
		defer done()
		began := time.Now()
		backgroundErr = work.run(ctx)
		m.seconds = append(m.seconds, time.Since(began).Seconds())
	})
	beside, err := measureSmall(ctx)
	if err != nil {
		cancel()
	}
	working.Wait()
	if err := errors.Join(err, backgroundErr); err != nil {
		return err
	}
	if n := beside.Latency.Count; n < mixedSamplesMin {
		row.Notes = append(row.Notes, fmt.Sprintf(
			"run %d: too few samples (%d), because the background load was short; raise --fetch-size or --duration",
			len(m.alone)+1, n))
	}
	m.alone, m.beside = append(m.alone, alone), append(m.beside, beside)
	t.progress(row, len(m.alone)-1, "p50 %.3f ms alone, %.3f ms with the background load",
		alone.Latency.P50, beside.Latency.P50)
	return nil
}

// addTo adds the small producer's figures to a row.
func (m *mixed) addTo(row *report.Row) {
	var ratios []float64
	for i := range m.alone {
		ratios = append(ratios, m.beside[i].Latency.P50/m.alone[i].Latency.P50)
	}
	row.Commands = append(row.Commands, commandLine([]string{"table", "--rows=" + row.Name}))
	row.Add(figureSlowdown, report.UnitShare, ratios, thresholdOf(row.Name, figureSlowdown))
	row.Add("p50 alone", report.UnitMillis,
		each(m.alone, func(r *report.Result) float64 { return r.Latency.P50 }), nil)
	latencies(row, m.beside)
	row.Add("duration of the background load", report.UnitSeconds, m.seconds, nil)
}

// measureMixedBulk measures the small producer while another topic receives large batches.
func measureMixedBulk(ctx context.Context, t *Table, row *report.Row) error {
	broker, err := t.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	// Reading the batches back, or deleting them, would be a different background load.
	topic := t.newTopic()
	args := with(batchArgs, "--durability=sync", "--topic="+topic)
	bulk := runSpec{server: broker, args: with(args, durationArgs(t.Duration)...), keep: true,
		countOnly: true}
	if t.Warmup > 0 {
		if _, err := t.measure(ctx, runSpec{server: broker, allowEmpty: true, countOnly: true,
			args: with(args, durationArgs(t.Warmup)...)}); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
	}
	var m mixed
	var rates, kept []float64
	for range t.Runs {
		alone, err := t.measure(ctx, bulk)
		if err != nil {
			return err
		}
		measureBulk, err := t.prepare(ctx, bulk)
		if err != nil {
			return err
		}
		err = m.run(ctx, t, row, runSpec{server: broker, args: smallArgs},
			background{run: func(ctx context.Context) error {
				beside, err := measureBulk(ctx)
				if err == nil {
					rates = append(rates, beside.MegabytesPerSecond)
					kept = append(kept, beside.RecordsPerSecond/alone.RecordsPerSecond)
				}
				return err
			}})
		if err = errors.Join(err, t.deleteTopic(ctx, broker, topic)); err != nil {
			return err
		}
	}
	m.addTo(row)
	row.Add("bulk writer", report.UnitBytes, rates, nil)
	row.Add(figureBulkKept, report.UnitShare, kept, thresholdOf(row.Name, figureBulkKept))
	row.Notes = append(row.Notes, "the bulk writer's records are not read back; their count comes from the offsets")
	return broker.Stop()
}

// measureMixedCold measures the small producer while a consumer reads a log that is in no cache.
func measureMixedCold(ctx context.Context, t *Table, row *report.Row) error {
	broker, err := t.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	if err := t.fill(ctx, broker, t.FetchBytes, fillBatchRecords); err != nil {
		return fmt.Errorf("fill the log: %w", err)
	}
	var m mixed
	var rates []float64
	for range t.Runs {
		if err := errors.Join(broker.Terminate(), broker.DropCaches()); err != nil {
			return err
		}
		if err := broker.Start(); err != nil {
			return err
		}
		read, err := t.prepare(ctx, runSpec{server: broker, keep: true,
			args: []string{"consume", "--topic=" + fetchTopic, "--connections=1"}})
		if err != nil {
			return err
		}
		err = m.run(ctx, t, row, runSpec{server: broker, args: smallArgs},
			background{run: func(ctx context.Context) error {
				result, err := read(ctx)
				if err == nil {
					rates = append(rates, result.MegabytesPerSecond)
				}
				return err
			}})
		if err != nil {
			return err
		}
	}
	m.addTo(row)
	row.Add("cold reader", report.UnitBytes, rates, nil)
	return broker.Stop()
}
