package table

import (
	"cmp"
	"context"
	"fmt"

	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
)

// oneArgs sends one record at a time, so each request waits for its own fsync.
var oneArgs = []string{"produce", "--record-size=256", "--batch-records=1", "--connections=1",
	"--in-flight=1", "--partitions=1", "--durability=sync"}

// measureOne alternates between a raw write+fdatasync and a single request to a broker.
func measureOne(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	return t.againstRaw(ctx, row, host.Nodes{broker}, oneArgs)
}

func (t *Table) againstRaw(ctx context.Context, row *report.Row, nodes host.Nodes,
	args []string) error {
	broker := nodes[0]
	file, err := t.openDisk(ctx, t.FileBytes)
	if err != nil {
		return err
	}
	defer file.Close()
	addCommand(row, lasting(args, t.Duration))
	if err := t.warmUp(ctx, row, runSpec{server: broker, args: args}); err != nil {
		return err
	}
	results, err := t.collect(row, func() (*report.Result, error) {
		bare, err := file.Measure(ctx, ceiling.Access{Operation: ceiling.WriteSync, Bytes: ceiling.Align(1), InFlight: 1},
			t.Duration)
		if err != nil {
			return nil, err
		}
		result, err := t.measure(ctx, runSpec{server: broker, nodes: nodes, args: lasting(args, t.Duration)})
		raw := report.LatencyOf(bare.Latency)
		if err != nil || raw == nil {
			return nil, cmp.Or(err, fmt.Errorf("no write completed in %v", t.Duration))
		}
		row.Record(figureAbove, report.UnitMillis, result.Latency.P50-raw.P50)
		row.Record(figureAbove99, report.UnitMillis, result.Latency.P99-raw.P99)
		row.Record("raw write+fdatasync, p50", report.UnitMillis, raw.P50)
		return result, nil
	})
	if err == nil {
		results.addLatencies(row)
		results.add(row, figureBroker, recordRate)
		brokerCPU(row, results)
	}
	return err
}
