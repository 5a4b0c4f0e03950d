package table

import (
	"context"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
)

// openArgs is the open-loop load. It allows half a second of the highest rates in flight, so that
// the client is never the limit.
var openArgs = []string{"produce", "--record-size=1024", "--batch-records=100", "--connections=16",
	"--in-flight=256", "--partitions=128", "--durability=sync"}

// These runs are openTimes longer than others, to get enough samples for p99.99.
const openTimes = 3

// measureOpenLoop finds the saturation point, and measures latency at half that rate.
func measureOpenLoop(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	if err := t.warmUp(ctx, row, runSpec{label: "without a rate limit", server: broker, args: openArgs}); err != nil {
		return err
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
		sweep.WriteChart); err != nil {
		return err
	}
	if sweep.Knee == 0 {
		return errors.New("no tested rate met the throughput and latency targets: lower --from or raise --p99-max")
	}
	args := with(openArgs, fmt.Sprintf("--rate=%.0f", sweep.Knee/2),
		"--duration="+(openTimes*t.Duration).String())
	row.Commands = []string{sweepAgain}
	addCommand(row, args)
	all, err := t.alternate(ctx, row, runSpec{server: broker, args: args})
	if err != nil {
		return err
	}
	row.Add("knee", report.UnitRecords, []float64{sweep.Knee})
	row.Notes = append(row.Notes,
		fmt.Sprintf("the saturation point is the highest rate at which the broker handled %.0f%% of the offered load and kept p99 under %g ms for %g s. Latency was measured at half that rate, in runs of %v",
			100*sweep.AchievedMin, sweep.P99Max, sweep.StepSeconds, openTimes*t.Duration))
	if sweep.Omitted {
		row.Notes = append(row.Notes,
			"the saturation point may be higher: higher rates do not fit on the disk")
	}
	all[0].add(row, "rate", recordRate)
	all[0].addLatencies(row)
	all[0].add(row, "p99.99", quantity{report.UnitMillis, func(r *report.Result) float64 { return r.Latency.P9999 }})
	brokerCPU(row, all[0])
	return nil
}

// million returns a row that measures latency at a million messages a second.
func million(batchRecords int) measureFunc {
	const recordsInFlight = 25_600 // per connection, or 0.4 seconds of its load
	args := []string{"produce", "--record-size=256", fmt.Sprint("--batch-records=", batchRecords), "--connections=16",
		fmt.Sprint("--in-flight=", recordsInFlight/batchRecords), "--partitions=128", "--durability=sync", "--rate=1000000"}
	return onBroker(func(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
		addCommand(row, lasting(args, t.Duration))
		all, err := t.alternateTimed(ctx, row, runSpec{server: broker, args: args})
		if err != nil {
			return err
		}
		all[0].add(row, "rate", recordRate)
		all[0].addLatencies(row)
		brokerCPU(row, all[0])
		return nil
	})
}
