package table

import (
	"context"
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/bench/report"
)

// Row is a workload of pulsebench table, and how it is measured.
type Row struct {
	Name      string
	workload  string
	measure   func(context.Context, *Table, *report.Row) error
	ownBroker bool // cannot use --brokers
}

// Workloads that several rows share.
var (
	// Prebuilt batches of 1000 records of 256 bytes: 8 connections with 8 requests in flight each.
	batchArgs = []string{"produce", "--record-size=256", "--batch-records=1000", "--connections=8",
		"--in-flight=8", "--partitions=128"}

	// One record of 256 bytes in each request.
	singleArgs = []string{"produce", "--record-size=256", "--batch-records=1", "--connections=64",
		"--in-flight=32", "--partitions=128"}

	// The Go SDK, record by record.
	sdkArgs = []string{"produce", "--sdk", "--record-size=256", "--partitions=128"}
)

// rows returns all rows in order.
func rows() []Row {
	return append([]Row{
		{Name: "batch-none", workload: "256 B x 1000 per batch, 128 partitions, `none`",
			measure: batched("none")},
		{Name: "batch-batch", workload: "256 B x 1000 per batch, 128 partitions, `batch`",
			measure: batched("batch")},
		{Name: "batch-sync", workload: "256 B x 1000 per batch, 128 partitions, `sync`",
			measure: batched("sync")},
		{Name: "single-sync",
			workload: "256 B single-message requests, 64 connections x 32 in flight, 128 partitions, `sync`",
			measure:  paired(singleArgs, "sync")},
		{Name: "one-sync",
			workload: "1 connection, 1 in flight, 256 B, `sync`, compared with a raw write+fdatasync",
			measure:  measureOne},
		{Name: "sdk-sync",
			workload: "Go SDK producer, sending one 256 B record per call, `sync`",
			measure:  paired(sdkArgs, "sync")},
		{Name: "tls",
			workload: "TLS 1.3 with authentication and permissions, compared with plaintext, 256 B, `none`",
			measure:  measureTLS, ownBroker: true},
		{Name: "fetch-cold", workload: "catch-up fetch, one consumer, cold",
			measure: measureFetchCold, ownBroker: true},
		{Name: "fetch-tail", workload: "fetch, one consumer, tailing from cache",
			measure: measureFetchTail},
		{Name: "fetch-sdk", workload: "fetch through the Go SDK, one consumer",
			measure: measureFetchSDK},
		{Name: "group",
			workload: "Go SDK consumer group, 16 members, 128 partitions, 256 B, commits every second",
			measure:  measureGroup},
		{Name: "group-change", workload: "consumer group rebalance when one member joins or leaves",
			measure: measureRebalance, ownBroker: true},
		{Name: "group-lives", workload: "consumer groups that are created and deleted",
			measure: measureLives, ownBroker: true},
		{Name: "group-expiry", workload: "consumer groups that are created and expire",
			measure: measureExpiry, ownBroker: true},
		{Name: "group-scrape", workload: "/metrics with many partitions and groups",
			measure: measureScrape, ownBroker: true},
		{Name: "queue",
			workload: "Go SDK queue group, 32 workers, 16 partitions, 256 B, individual acks, `sync`",
			measure:  measureQueue},
		{Name: "queue-order",
			workload: "the same queue group ordered by key, 100,000 keys, draining a backlog",
			measure:  measureQueueOrder},
		{Name: "scheduled-backlog", workload: "messages scheduled over a day, then kill -9",
			measure: measureScheduledBacklog, ownBroker: true},
		{Name: "scheduled-accuracy",
			workload: "how late scheduled messages reach the consumer when 50,000 are due each second",
			measure:  measureScheduledAccuracy, ownBroker: true},
		{Name: "open-loop", workload: "open loop at half the saturation point, `sync`, 1 kB",
			measure: measureOpenLoop},
		{Name: "light-load", workload: "1,000 single messages a second, one consumer, `sync`",
			measure: measureLightLoad},
		{Name: "mixed-bulk", workload: smallProducer + "a bulk writer", measure: measureMixedBulk},
		{Name: "mixed-cold", workload: smallProducer + "a cold reader", measure: measureMixedCold,
			ownBroker: true},
		{Name: "mixed-compaction", workload: smallProducer + "compaction",
			measure: measureMixedCompaction, ownBroker: true},
		{Name: "threads",
			workload: "16 shards and 16 reactors: 20,000 messages, then 1 MB batches to one partition",
			measure:  withThreads(16, 16, measureManyThreads), ownBroker: true},
		{Name: "objects",
			workload: "heap objects per produce and fetch request in the broker under load",
			measure:  measureObjects},
		{Name: "idle", workload: "idle broker", measure: measureIdle, ownBroker: true},
		{Name: "idle-partitions", workload: "10,000 idle partitions, each with a record",
			measure: measureIdlePartitions, ownBroker: true},
		{Name: "restart",
			workload: "recovery time after kill -9, until all 2,000 partitions accept writes and reads",
			measure:  measureRestart, ownBroker: true},
	}, append(clusterRows(), tieredRows()...)...)
}

// paired returns a row that alternates between the no-op server and the broker.
func paired(args []string, durability string) func(context.Context, *Table, *report.Row) error {
	return func(ctx context.Context, t *Table, row *report.Row) error {
		return t.pairs(ctx, row, with(args, "--durability="+durability), 128)
	}
}

// with returns a copy of args with more appended.
func with(args []string, more ...string) []string {
	return append(args[:len(args):len(args)], more...)
}

// Rows looks up rows by name. No names selects all rows, "cluster" selects the three-node rows,
// and "tiered" selects those of tiered storage.
func Rows(names []string) ([]Row, error) {
	all := rows()
	if len(names) == 0 {
		return all, nil
	}
	var chosen []Row
	for _, name := range names {
		switch name {
		case clusterRowsName:
			chosen = append(chosen, clusterRows()...)
			continue
		case tieredRowsName:
			chosen = append(chosen, tieredRows()...)
			continue
		}
		found := false
		for _, row := range all {
			if row.Name == name {
				chosen, found = append(chosen, row), true
			}
		}
		if !found {
			return nil, fmt.Errorf("--rows %s: unknown row; the rows are %s", name,
				strings.Join(RowNames(), ", "))
		}
	}
	return chosen, nil
}

// RowNames returns the names of all rows in order.
func RowNames() []string {
	var names []string
	for _, row := range rows() {
		names = append(names, row.Name)
	}
	return names
}

// progress logs the result of one run.
func (t *Table) progress(row *report.Row, run int, format string, args ...any) {
	t.logf("%s: run %d of %d: %s", row.Name, run+1, t.Runs, fmt.Sprintf(format, args...))
}

// repeat measures a warmup and then --runs runs of one workload.
func (t *Table) repeat(row *report.Row, s runSpec,
	measure func(runSpec) (*report.Result, error)) (results []*report.Result, err error) {
	if t.Warmup > 0 {
		warmup := s
		warmup.args, warmup.allowEmpty = with(s.args, durationArgs(t.Warmup)...), true
		if _, err := measure(warmup); err != nil {
			return nil, fmt.Errorf("warm up: %w", err)
		}
	}
	s.args = with(s.args, durationArgs(t.Duration)...)
	for i := range t.Runs {
		result, err := measure(s)
		if err != nil {
			return nil, err
		}
		results = append(results, result)
		t.progress(row, i, "%.0f records/s", result.RecordsPerSecond)
	}
	return results, nil
}
