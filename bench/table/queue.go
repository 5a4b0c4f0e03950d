package table

import (
	"context"
	"errors"
	"fmt"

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

// measureQueue measures workers on live traffic, and on a backlog.
func measureQueue(ctx context.Context, t *Table, row *report.Row) error {
	broker, err := t.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	filled := "--topic=" + queueTopic
	_, err = t.measure(ctx, runSpec{server: broker, keep: true,
		args: []string{"produce", filled, fmt.Sprintf("--partitions=%d", queuePartitions),
			"--durability=sync",
			fmt.Sprintf("--record-size=%d", fetchRecordBytes),
			fmt.Sprintf("--batch-records=%d", queueBatchRecords),
			"--records=" + number(t.FetchBytes/fetchRecordBytes/queueFillShare)}})
	if err != nil {
		return fmt.Errorf("fill the log: %w", err)
	}
	endToEnd := append(with([]string{"e2e"}, queueArgs...), fmt.Sprintf("--rate=%d", queueRate),
		"--duration="+t.Duration.String())
	catchUp := append(with([]string{"consume"}, queueArgs...), filled)
	row.Commands = append(row.Commands, commandLine(endToEnd), commandLine(catchUp))
	var live, late []*report.Result
	for i := range t.Runs {
		result, err := t.measure(ctx, runSpec{server: broker, args: endToEnd})
		if err != nil {
			return err
		}
		live = append(live, result)
		if result, err = t.measure(ctx, runSpec{server: broker, args: catchUp,
			keep: true}); err != nil {
			return err
		}
		late = append(late, result)
		t.progress(row, i, "%.0f messages/s end to end, %.0f messages/s from a backlog",
			live[i].RecordsPerSecond, late[i].RecordsPerSecond)
	}
	row.Add(figureQueue, report.UnitRecords,
		each(live, func(r *report.Result) float64 { return r.RecordsPerSecond }),
		thresholdOf(row.Name, figureQueue))
	latencies(row, live)
	cpuUse(row, live)
	row.Add("catching up", report.UnitRecords,
		each(late, func(r *report.Result) float64 { return r.RecordsPerSecond }), nil)
	brokerCPU(row, live)
	row.Notes = append(row.Notes,
		fmt.Sprintf("%d records/s were offered. The end-to-end rate covers the time from the first send to the last stored ack. "+
			"Latency is the time from when a record was due to be sent until a worker received it",
			queueRate))
	return errors.Join(t.deleteTopic(ctx, broker, queueTopic), broker.Stop())
}
