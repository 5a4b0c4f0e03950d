package table

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/pulsemq/pulsemq/bench/chart"
	"github.com/pulsemq/pulsemq/bench/report"
)

// openArgs is the open-loop load. It allows half a second of the highest rates in flight, so that
// the client is never the limit.
var openArgs = []string{"produce", "--record-size=1024", "--batch-records=100", "--connections=16",
	"--in-flight=256", "--partitions=128", "--durability=sync"}

// These runs are openTimes longer than others, to get enough samples for p99.99.
const openTimes = 3

// measureOpenLoop finds the saturation point, and measures latency at half that rate.
func measureOpenLoop(ctx context.Context, t *Table, row *report.Row) error {
	broker, err := t.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	if t.Warmup > 0 {
		if _, err := t.measure(ctx, runSpec{server: broker,
			args: with(openArgs, durationArgs(t.Warmup)...), allowEmpty: true}); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
	}
	sweep, err := t.Sweeper.Run(ctx, &t.Bench, broker, openArgs, t.Dir)
	if err != nil {
		return fmt.Errorf("find the saturation point: %w", err)
	}
	sweepAgain := "bin/pulsebench " + report.CommandLine(append([]string{"sweep"}, openArgs[1:]...))
	if err := t.file("open-loop.json", sweep.Public(sweepAgain).WriteJSON); err != nil {
		return err
	}
	if err := t.picture(report.Picture{Name: "open-loop.svg", Of: "Latency by throughput"},
		func(w io.Writer) error { return chart.WriteCurve(w, CurveOf(sweep)) }); err != nil {
		return err
	}
	if sweep.Knee == 0 {
		return errors.New("no tested rate met the throughput and latency targets: lower --from or raise --p99-max")
	}
	args := with(openArgs, fmt.Sprintf("--rate=%.0f", sweep.Knee/2),
		"--duration="+(openTimes*t.Duration).String())
	row.Commands = append(row.Commands, sweepAgain, commandLine(args))
	var results []*report.Result
	for i := range t.Runs {
		result, err := t.measure(ctx, runSpec{server: broker, args: args})
		if err != nil {
			return err
		}
		if result.Latency == nil {
			return errors.New("no requests were acknowledged")
		}
		results = append(results, result)
		t.progress(row, i, "p99 %.3f ms, p99.9 %.3f ms", result.Latency.P99, result.Latency.P999)
	}
	row.Add("knee", report.UnitRecords, []float64{sweep.Knee}, nil)
	row.Notes = append(row.Notes,
		fmt.Sprintf("the saturation point is the highest rate at which the broker handled %.0f%% of the offered load and kept p99 under %g ms for %g s. Latency was measured at half that rate, in runs of %v",
			100*sweep.AchievedMin, sweep.P99Max, sweep.StepSeconds, openTimes*t.Duration))
	if sweep.Omitted {
		row.Notes = append(row.Notes,
			"the saturation point may be higher: higher rates do not fit on the disk")
	}
	row.Add("rate", report.UnitRecords,
		each(results, func(r *report.Result) float64 { return r.RecordsPerSecond }), nil)
	row.Add("p50", report.UnitMillis,
		each(results, func(r *report.Result) float64 { return r.Latency.P50 }), nil)
	row.Add(figureP99, report.UnitMillis,
		each(results, func(r *report.Result) float64 { return r.Latency.P99 }),
		thresholdOf(row.Name, figureP99))
	row.Add(figureP999, report.UnitMillis,
		each(results, func(r *report.Result) float64 { return r.Latency.P999 }),
		thresholdOf(row.Name, figureP999))
	row.Add("p99.99", report.UnitMillis,
		each(results, func(r *report.Result) float64 { return r.Latency.P9999 }), nil)
	brokerCPU(row, results)
	return broker.Stop()
}
