package table

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
)

// withThreads returns a row whose brokers have fixed numbers of shards and reactors. Their journals
// are small unless --set says otherwise, because zeroing gigabytes of them would disturb the runs.
func withThreads(shards, reactors int, measure measureFunc) measureFunc {
	return func(ctx context.Context, t *Table, row *report.Row) error {
		given := t.Settings
		defer func() { t.Settings = given }()
		t.Settings = slices.Concat(
			[]string{"storage.journal-size=64MiB", "storage.journal-file-size=16MiB"}, given,
			[]string{fmt.Sprint("broker.shards=", shards), fmt.Sprint("broker.reactors=", reactors)})
		return measure(ctx, t, row)
	}
}

// measureManyThreads measures a new broker's memory after a few messages, and then how often it
// rejects one producer of large batches that has a consumer attached.
func measureManyThreads(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	few := with(singleArgs, "--durability=sync", "--records=20000")
	large := lasting([]string{"e2e", "--record-size=1000", "--batch-records=1000", "--connections=1",
		"--in-flight=8", "--partitions=1", "--durability=sync"}, t.Duration)
	if _, err := t.measure(ctx, runSpec{server: broker, args: few, keep: true}); err != nil {
		return err
	}
	usage, known := broker.Usage(ctx)
	if !known {
		return errors.New("the broker's resource use is unavailable")
	}
	result, err := t.measure(ctx, runSpec{server: broker, args: large})
	if err == nil {
		row.Record(figureResident, report.UnitMemory, megabytes(usage.Resident))
		row.Record(figureRejected, report.UnitRequests, float64(result.Errors))
		row.Record("large producer", report.UnitBytes, result.MegabytesPerSecond)
	}
	return err
}

// measureClusterThreads measures a node's CPU time for single messages with three replicas.
func measureClusterThreads(ctx context.Context, t *Table, c *cluster, row *report.Row) error {
	_, err := c.replicated(ctx, t, row, singleArgs)
	return err
}

// measureReplicationThreads measures how evenly a node's replication threads share their work.
func measureReplicationThreads(ctx context.Context, t *Table, c *cluster, row *report.Row) error {
	results, err := c.replicated(ctx, t, row, with(batchArgs, "--batch-records=100"))
	if err == nil {
		replicationShare(row, results)
	}
	return err
}

// replicationShare adds the busiest replication thread's CPU time.
func replicationShare(row *report.Row, results runs) {
	if len(threadSeconds(results[0], threadReplication)) == 0 {
		row.Notes = append(row.Notes, "this broker does not name its replication threads")
		return
	}
	results.add(row, figureBusiestShare, quantity{report.UnitShare, func(r *report.Result) float64 {
		return busiest(r, threadReplication) / max(sum(threadSeconds(r, threadReplication)), 1e-9)
	}})
	results.add(row, "busiest replication thread, CPU per message", quantity{report.UnitMicros,
		func(r *report.Result) float64 { return perMessage(busiest(r, threadReplication), r) }})
}

// replicated runs a produce workload on 128 partitions with three replicas, and adds its rate and
// CPU time to the row.
func (c *cluster) replicated(ctx context.Context, t *Table, row *report.Row,
	args []string) (runs, error) {
	all, err := t.alternateTimed(ctx, row, c.spec(t, with(args, "--durability=sync"), 128, clusterNodes))
	if err != nil {
		return nil, err
	}
	all[0].add(row, "factor 3", recordRate)
	brokerCPU(row, all[0])
	return all[0], nil
}
