package table

import (
	"context"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
)

// oneArgs sends one record at a time, so each request waits for its own fsync.
var oneArgs = []string{"produce", "--record-size=256", "--batch-records=1", "--connections=1",
	"--in-flight=1", "--partitions=1", "--durability=sync"}

// measureOne alternates between a raw write+fdatasync and a single request to a broker.
func measureOne(ctx context.Context, t *Table, row *report.Row) error {
	broker, err := t.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	return errors.Join(t.againstRaw(ctx, row, host.Nodes{broker}, oneArgs), broker.Stop())
}

func (t *Table) againstRaw(ctx context.Context, row *report.Row, nodes host.Nodes,
	args []string) error {
	broker := nodes[0]
	file, err := (ceiling.Disk{Dir: t.Dir, FileBytes: t.FileBytes,
		Duration: t.Duration}).Open(ctx)
	if err != nil {
		return err
	}
	defer file.Close()
	row.Commands = append(row.Commands,
		commandLine(with(args, durationArgs(t.Duration)...)))
	if t.Warmup > 0 {
		if _, err := t.measure(ctx, runSpec{server: broker, args: with(args, durationArgs(t.Warmup)...),
			allowEmpty: true}); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
	}
	var raw, above, above99 []float64
	var results []*report.Result
	for i := range t.Runs {
		bare, err := file.Measure(ctx, ceiling.Access{Operation: ceiling.WriteSync,
			Bytes: ceiling.Align(1), InFlight: 1}, t.Duration)
		if err != nil {
			return err
		}
		result, err := t.measure(ctx, runSpec{server: broker, nodes: nodes,
			args: with(args, durationArgs(t.Duration)...)})
		if err != nil {
			return err
		}
		rawLatency := report.LatencyOf(bare.Latency)
		if rawLatency == nil {
			return fmt.Errorf("no write completed in %v", t.Duration)
		}
		raw, above = append(raw, rawLatency.P50), append(above, result.Latency.P50-rawLatency.P50)
		above99 = append(above99, result.Latency.P99-rawLatency.P99)
		results = append(results, result)
		t.progress(row, i, "p50 %.3f ms raw, %.3f ms at the broker", rawLatency.P50,
			result.Latency.P50)
	}
	row.Add(figureAbove, report.UnitMillis, above, thresholdOf(row.Name, figureAbove))
	row.Add(figureAbove99, report.UnitMillis, above99, thresholdOf(row.Name, figureAbove99))
	row.Add("raw write+fdatasync, p50", report.UnitMillis, raw, nil)
	latencies(row, results)
	row.Add("broker", report.UnitRecords,
		each(results, func(r *report.Result) float64 { return r.RecordsPerSecond }), nil)
	brokerCPU(row, results)
	return nil
}
