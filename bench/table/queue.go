package table

import (
	"context"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
)

const (
	queueTopic      = "pulsebench-queue"
	queueGroup      = "pulsebench"
	queuePartitions = 16
	queueMembers    = 32

	// queuePrefetch is the number of messages leased to a worker at a time. Workers receive whole
	// batches, so a small prefetch would cost many bytes per message.
	queuePrefetch = 256

	// queueRate is the offered rate of the end-to-end run. It is above the threshold, so that the
	// result is meaningful.
	queueRate = 150_000

	// queueBatchRecords is the backlog's batch size, typical of an application rather than a bulk
	// load.
	queueBatchRecords = 10

	// The backlog is this fraction of --fetch-size.
	queueFillShare = 16
)

// queueArgs are queue workers that acknowledge each message individually.
var queueArgs = []string{"--sdk", "--queue=" + queueGroup,
	fmt.Sprintf("--consumers=%d", queueMembers),
	fmt.Sprintf("--prefetch=%d", queuePrefetch),
	fmt.Sprintf("--partitions=%d", queuePartitions),
	fmt.Sprintf("--record-size=%d", fetchRecordBytes), "--durability=sync"}

// catchUpArgs are those workers on a backlog.
var catchUpArgs = slices.Concat([]string{"consume"}, queueArgs, []string{"--topic=" + queueTopic})

// measureQueue measures workers on live traffic, and on a backlog.
func measureQueue(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	if err := t.fill(ctx, broker, queueTopic, queuePartitions, t.FetchBytes/queueFillShare, "--durability=sync",
		fmt.Sprint("--batch-records=", queueBatchRecords)); err != nil {
		return err
	}
	endToEnd := runSpec{label: "end to end", server: broker,
		args: append(with([]string{"e2e"}, queueArgs...), fmt.Sprintf("--rate=%d", queueRate))}
	if err := t.warmUp(ctx, row, endToEnd); err != nil {
		return err
	}
	endToEnd.args = with(endToEnd.args, "--duration="+t.Duration.String())
	addCommand(row, endToEnd.args)
	addCommand(row, catchUpArgs)
	all, err := t.alternate(ctx, row, endToEnd,
		runSpec{label: "from a backlog", server: broker, args: catchUpArgs, keep: true})
	if err != nil {
		return err
	}
	live, late := all[0], all[1]
	live.add(row, figureQueue, recordRate)
	live.addLatencies(row)
	live.addCores(row)
	live.addMemory(row)
	late.add(row, "catching up", recordRate)
	brokerCPU(row, live)
	row.Notes = append(row.Notes,
		fmt.Sprintf("%d records/s were offered. The end-to-end rate covers the time from the first send to the last stored ack. "+
			"Latency is the time from when a record was due to be sent until a worker received it",
			queueRate))
	return t.deleteTopic(ctx, broker, queueTopic)
}
