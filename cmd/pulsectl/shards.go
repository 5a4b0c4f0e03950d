package main

import (
	"cmp"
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
		table.add(shardName(s.Node, s.Shard), words.Percent(s.Load), busiestCell(s.Busiest))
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

func shardName(node uint32, shard int) string {
	return fmt.Sprintf("shard %d on node %d", shard, node)
}

// partitionShard is the shard that leads a partition, and the share of its time that the partition uses.
type partitionShard struct {
	Partition uint32  `json:"partition"`
	Node      uint32  `json:"node"`
	Shard     int     `json:"shard"`
	Load      float64 `json:"load"`
}

// partitionShards leaves out the partitions whose leader doesn't report its shard.
func partitionShards(partitions []pulsemq.PartitionDescription) (list []partitionShard) {
	for _, p := range partitions {
		if p.Shard != nil {
			list = append(list, partitionShard{p.Number, p.Leader, p.Shard.Number, p.Shard.PartitionLoad})
		}
	}
	return list
}

// partitionShardTable sorts a topic's partitions by shard. It is a table of its own, and its rows don't
// start with a number, because scripts read the table of partitions.
func partitionShardTable(list []partitionShard) topTable {
	slices.SortStableFunc(list, func(a, b partitionShard) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Shard, b.Shard))
	})
	table := topTable{header: []string{"SHARD", "PARTITION", "LOAD"}}
	for _, p := range list {
		table.add(shardName(p.Node, p.Shard), strconv.FormatUint(uint64(p.Partition), 10), words.Percent(p.Load))
	}
	return table
}

// shardColumns are the last columns of the table of partitions in top.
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
