package table

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
)

// Compare measures produce throughput relative to the no-op server.
func (b *Bench) Compare(ctx context.Context, args []string, partitions int) (*report.Comparison,
	error) {
	out := report.NewComparison("Broker compared with a no-op server", b.Runs, b.Duration,
		report.NewEnvironment(core.Version, b.Dir))
	out.BrokerArguments = b.BrokerArguments()
	row := report.Row{Name: "produce", Workload: report.CommandLine(args)}
	if err := b.pairs(ctx, &row, args, partitions); err != nil {
		return nil, fmt.Errorf("compare: %w", err)
	}
	out.Rows = append(out.Rows, row)
	if b.seen != nil {
		out.Environment.Broker = *b.seen
	}
	return out, nil
}

// pairs alternates between the no-op server and a broker with the same client, and fills in the
// row.
func (b *Bench) pairs(ctx context.Context, row *report.Row, args []string, partitions int) error {
	echo, err := host.StartEcho(b.Dir, "--partitions", number(int64(partitions)))
	if err != nil {
		return err
	}
	defer echo.Destroy()
	broker, err := b.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	ceiling := runSpec{server: echo, args: withoutTopic(args), noOp: true}
	ours := runSpec{server: broker, args: args}
	row.Commands = append(row.Commands, commandLine(with(args, durationArgs(b.Duration)...)))
	if b.Warmup > 0 {
		for _, s := range []runSpec{ceiling, ours} {
			// the warmup does not count
			s.args, s.allowEmpty = append(slices.Clone(s.args), durationArgs(b.Warmup)...), true
			if _, err := b.measure(ctx, s); err != nil {
				return fmt.Errorf("warm up: %w", err)
			}
		}
	}
	var a, o []*report.Result
	for i := range b.Runs {
		for _, s := range []runSpec{ceiling, ours} {
			s.args = append(slices.Clone(s.args), durationArgs(b.Duration)...)
			result, err := b.measure(ctx, s)
			if err != nil {
				return err
			}
			name := "broker"
			if s.noOp {
				name = "no-op server"
				a = append(a, result)
			} else {
				o = append(o, result)
			}
			b.logf("%s: run %d of %d, %s: %.0f records/s, %.1f MB/s", row.Name, i+1, b.Runs, name,
				result.RecordsPerSecond, result.MegabytesPerSecond)
		}
	}
	fillPairs(row, a, o)
	return errors.Join(broker.Stop(), echo.Stop())
}

// fillPairs converts both servers' runs to figures.
func fillPairs(row *report.Row, ceiling, broker []*report.Result) {
	row.Add(figureBroker, report.UnitRecords,
		each(broker, func(r *report.Result) float64 { return r.RecordsPerSecond }),
		thresholdOf(row.Name, figureBroker))
	row.Add("broker, bytes", report.UnitBytes,
		each(broker, func(r *report.Result) float64 { return r.MegabytesPerSecond }), nil)
	row.Add("echo ceiling", report.UnitRecords,
		each(ceiling, func(r *report.Result) float64 { return r.RecordsPerSecond }), nil)
	var shares []float64
	for i := range broker {
		shares = append(shares, broker[i].RecordsPerSecond/ceiling[i].RecordsPerSecond)
	}
	row.Add(figureShare, report.UnitShare, shares, thresholdOf(row.Name, figureShare))
	latencies(row, broker)
	row.Add("broker's processors", report.UnitCores,
		each(broker, func(r *report.Result) float64 { return cores(r.BrokerCPUSeconds, r) }), nil)
	row.Add("client's processors beside the broker", report.UnitCores,
		each(broker, func(r *report.Result) float64 { return cores(r.CPUSeconds, r) }), nil)
	row.Add("echo's processors", report.UnitCores,
		each(ceiling, func(r *report.Result) float64 { return cores(r.BrokerCPUSeconds, r) }), nil)
	row.Add("client's processors beside the echo", report.UnitCores,
		each(ceiling, func(r *report.Result) float64 { return cores(r.CPUSeconds, r) }), nil)
	brokerCPU(row, broker)
}

// latencies adds the broker's latencies. Without a rate limit, they mostly reflect the queue depth.
func latencies(row *report.Row, results []*report.Result) {
	if results[0].Latency == nil {
		return
	}
	row.Add("p50", report.UnitMillis,
		each(results, func(r *report.Result) float64 { return r.Latency.P50 }), nil)
	row.Add("p99", report.UnitMillis,
		each(results, func(r *report.Result) float64 { return r.Latency.P99 }), nil)
	row.Add("p99.9", report.UnitMillis,
		each(results, func(r *report.Result) float64 { return r.Latency.P999 }), nil)
}

// each extracts one value from every result.
func each(results []*report.Result, value func(*report.Result) float64) []float64 {
	var values []float64
	for _, r := range results {
		values = append(values, value(r))
	}
	return values
}

// commandLine returns the command that repeats a run.
func commandLine(args []string) string {
	return "bin/pulsebench " + report.CommandLine(args)
}

// withoutTopic drops the arguments that don't apply to the no-op server. Arguments have the form
// --name=value.
func withoutTopic(args []string) []string {
	var kept []string
	for _, arg := range args {
		switch name, _, _ := strings.Cut(arg, "="); name {
		case "--durability", "--replicas", "--topic":
		default:
			kept = append(kept, arg)
		}
	}
	return kept
}
