package table

import (
	"context"
	"fmt"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
)

const (
	groupTopic      = "pulsebench-group"
	groupPartitions = 128
	groupMembers    = 16

	// groupsTopic is the only topic of the rows that measure what groups cost.
	groupsTopic = "t"
)

// groupArgs are Go SDK consumers that share the partitions and reuse their records' memory.
var groupArgs = []string{"consume", "--sdk", "--reuse", "--topic=" + groupTopic,
	fmt.Sprintf("--consumers=%d", groupMembers)}

// measureGroup reads a log alternately with a consumer group and with the same number of standalone
// consumers.
func measureGroup(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	if err := t.fill(ctx, broker, groupTopic, groupPartitions, t.FetchBytes, fetchFill...); err != nil {
		return err
	}
	args := with(groupArgs, "--group=pulsebench")
	addCommand(row, args)
	all, err := t.alternate(ctx, row, runSpec{label: "without a group", server: broker, args: groupArgs, keep: true},
		runSpec{label: "with a group", server: broker, args: args, keep: true})
	if err != nil {
		return err
	}
	alone, members := all[0], all[1]
	members.add(row, figureMembers, recordRate)
	alone.add(row, "the same consumers without a group", recordRate)
	members.add(row, "bytes", byteRate)
	members.addCores(row)
	brokerCPU(row, members)
	row.Notes = append(row.Notes,
		"timed from the first JOIN_GROUP to the last record, including rebalances; members commit every second")
	return t.deleteTopic(ctx, broker, groupTopic)
}
