package table

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/bench/report"
)

// Row is a workload of pulsebench table, and how it is measured.
type Row struct {
	Name      string
	workload  string
	measure   measureFunc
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
			measure:  onBroker(measureOne)},
		{Name: "sdk-sync",
			workload: "Go SDK producer, sending one 256 B record per call, `sync`",
			measure:  paired(sdkArgs, "sync")},
		{Name: "tls",
			workload: "TLS 1.3 with authentication and permissions, compared with plaintext, 256 B, `none`",
			measure:  measureTLS, ownBroker: true},
		{Name: "fetch-cold", workload: "catch-up fetch, one consumer, cold",
			measure: onBroker(measureFetchCold), ownBroker: true},
		{Name: "fetch-tail", workload: "fetch, one consumer, tailing from cache",
			measure: onBroker(measureFetchTail)},
		{Name: "fetch-sdk", workload: "fetch through the Go SDK, one consumer",
			measure: onBroker(measureFetchSDK)},
		{Name: "group",
			workload: "Go SDK consumer group, 16 members, 128 partitions, 256 B, commits every second",
			measure:  onBroker(measureGroup)},
		{Name: "group-change", workload: "consumer group rebalance when one member joins or leaves",
			measure: onNewBrokers(measureRebalance), ownBroker: true},
		{Name: "group-lives", workload: "consumer groups that are created and deleted",
			measure: measureLives(false), ownBroker: true},
		{Name: "group-expiry", workload: "consumer groups that are created and expire",
			measure: measureLives(true), ownBroker: true},
		{Name: "group-scrape", workload: "/metrics with many partitions and groups",
			measure: measureScrape, ownBroker: true},
		{Name: "queue",
			workload: "Go SDK queue group, 32 workers, 16 partitions, 256 B, individual acks, `sync`",
			measure:  onBroker(measureQueue)},
		{Name: "queue-order",
			workload: "the same queue group ordered by key, 100,000 keys, draining a backlog",
			measure:  measureQueueOrder},
		{Name: "scheduled-backlog", workload: "messages scheduled over a day, then kill -9",
			measure: onNewBrokers(measureScheduledBacklog), ownBroker: true},
		{Name: "scheduled-accuracy",
			workload: "how late scheduled messages reach the consumer when 50,000 are due each second",
			measure:  onNewBrokers(measureScheduledAccuracy), ownBroker: true},
		{Name: "open-loop", workload: "open loop at half the saturation point, `sync`, 1 kB",
			measure: onBroker(measureOpenLoop)},
		{Name: "million", workload: "1,000,000 messages a second in batches of 100, 128 partitions, `sync`",
			measure: million(100)},
		{Name: "million-bulk", workload: "1,000,000 messages a second in batches of 1,000, 128 partitions, `sync`",
			measure: million(1000)},
		{Name: "light-load", workload: "1,000 single messages a second, one consumer, `sync`",
			measure: onBroker(measureLightLoad)},
		{Name: "mixed-bulk", workload: smallProducer + "a bulk writer", measure: onBroker(measureMixedBulk)},
		{Name: "mixed-cold", workload: smallProducer + "a cold reader", measure: onBroker(measureMixedCold),
			ownBroker: true},
		{Name: "mixed-compaction", workload: smallProducer + "compaction",
			measure: measureMixedCompaction, ownBroker: true},
		{Name: "threads",
			workload: "16 shards and 16 reactors: 20,000 messages, then 1 MB batches to one partition",
			measure:  withThreads(16, 16, onNewBrokers(measureManyThreads)), ownBroker: true},
		{Name: "objects",
			workload: "heap objects per produce and fetch request in the broker under load",
			measure:  onBroker(measureObjects)},
		{Name: "idle", workload: "idle broker", measure: onNewBrokers(measureIdle), ownBroker: true},
		{Name: "idle-partitions", workload: "10,000 idle partitions, each with a record",
			measure: onNewBrokers(measureIdlePartitions), ownBroker: true},
		{Name: "restart",
			workload: "recovery time after kill -9, until all 2,000 partitions accept writes and reads",
			measure:  onBroker(measureRestart), ownBroker: true},
	}, append(clusterRows(), tieredRows()...)...)
}

// paired returns a row that alternates between the no-op server and the broker.
func paired(args []string, durability string) measureFunc {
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
		at := slices.IndexFunc(all, func(row Row) bool { return row.Name == name })
		if at < 0 {
			return nil, fmt.Errorf("--rows %s: unknown row; the rows are %s", name, strings.Join(RowNames(), ", "))
		}
		chosen = append(chosen, all[at])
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
