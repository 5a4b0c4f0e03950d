package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// shownBusiestMax is how many of a shard's busiest partitions fit on a line. JSON output has all of them.
const shownBusiestMax = 3

// shardTable shows each shard's load and busiest partitions.
func shardTable(shards []operate.Shard) topTable {
	table := topTable{header: []string{"SHARD", "LOAD", "BUSIEST PARTITIONS"}}
	for _, s := range shards {
		table.add(fmt.Sprintf("shard %d on node %d", s.Shard, s.Node), words.Percent(s.Load), busiestCell(s.Busiest))
	}
	return table
}

func busiestCell(busiest []report.PartitionLoad) string {
	if len(busiest) == 0 {
		return "-"
	}
	var list []string
	for _, p := range busiest[:min(len(busiest), shownBusiestMax)] {
		list = append(list, p.Name()+" "+words.Percent(p.Load))
	}
	return strings.Join(list, ", ")
}

// shardColumns are the last columns of a table of partitions.
var shardColumns = []string{"SHARD", "LOAD"}

// reportsShards reports whether a table of partitions needs shardColumns. Brokers before 0.8 don't report shards.
func reportsShards(partitions []pulsemq.PartitionDescription) bool {
	return slices.ContainsFunc(partitions, func(p pulsemq.PartitionDescription) bool { return p.Shard != nil })
}

// shardCells returns a partition's cells for shardColumns.
func shardCells(s *pulsemq.PartitionShard) []string {
	if s == nil {
		return []string{"-", "-"}
	}
	return []string{strconv.Itoa(s.Number), words.Percent(s.PartitionLoad)}
}
