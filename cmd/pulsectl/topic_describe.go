package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// topicDescription is a topic in JSON output of describe.
type topicDescription struct {
	Topic      string                 `json:"topic"`
	ID         string                 `json:"id"`
	Replicas   int                    `json:"replicas"`
	Partitions []partitionDescription `json:"partitions"`
	Config     []configEntry          `json:"config"`

	PartitionShards []partitionShard `json:"partition_shards,omitempty"`
	Shards          []operate.Shard  `json:"shards,omitempty"`
}

type partitionDescription struct {
	Partition      uint32       `json:"partition"`
	Leader         uint32       `json:"leader"`
	LeaderEpoch    int32        `json:"leader_epoch"`
	Replicas       []uint32     `json:"replicas"`
	LogStartOffset int64        `json:"log_start_offset"`
	HighWatermark  int64        `json:"high_watermark"`
	LogEndOffset   int64        `json:"log_end_offset"`
	SizeBytes      uint64       `json:"size_bytes"`
	Corruptions    []corruption `json:"damages,omitempty"`
	Error          string       `json:"error,omitempty"`

	Remote *operate.RemotePartition `json:"remote,omitempty"` // only if the topic uses the bucket
}

type configEntry struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Source string `json:"source"`
}

func newTopicDescribe(s *session) *cobra.Command {
	var explain bool
	cmd := &cobra.Command{
		Use:   "describe NAME",
		Short: "Show a topic's partitions and settings",
		Long: `Shows each partition's leader and offsets, any corrupt ranges, and the topic's settings.
SOURCE says whether a value is set on the topic or is the broker's default.

BYTES is the size on the leader's disk. For a tiered topic, messages before LOCAL START are
only in the bucket, and REMOTE BYTES is the size there.

The second table shows which of a leader's shards (threads) has each partition, and the share
of that shard's time that the partition uses. With the operate permission, you also see each
of those shards' total load and busiest partitions.`,
		Example: `  pulsectl topic describe orders --explain
  pulsectl topic describe orders -o json`,
		Args:              oneArgument("NAME"),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				d, err := a.DescribeTopic(ctx, args[0])
				if err != nil {
					return err
				}
				remote := operate.RemotePartitions(ctx, a, d.Name, d.Partitions)
				shards := operate.LeadingShards(ctx, a, d.Partitions)
				if s.output == outputJSON {
					return printJSON(s, descriptionJSON(&d, remote, shards))
				}
				return s.printDescription(&d, remote, shards, explain)
			})
		},
	}
	cmd.Flags().BoolVar(&explain, "explain", false, "include a description of each setting")
	return cmd
}

func descriptionJSON(d *pulsemq.TopicDescription, remote []operate.RemotePartition, shards []operate.Shard) topicDescription {
	out := topicDescription{
		Topic: d.Name, ID: d.ID.String(), Replicas: int(d.Replicas),
		Partitions: []partitionDescription{}, Config: []configEntry{},
		PartitionShards: partitionShards(d.Partitions), Shards: shards,
	}
	lost := map[uint32][]corruption{}
	for _, one := range corruptionsOf(d) {
		lost[one.Partition] = append(lost[one.Partition], one)
	}
	for _, p := range d.Partitions {
		one := partitionDescription{
			Partition: p.Number, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas,
			LogStartOffset: p.LogStartOffset, HighWatermark: p.HighWatermark,
			LogEndOffset: p.LogEndOffset, SizeBytes: p.SizeBytes,
		}
		if p.Err != nil {
			one.Error = p.Err.Error()
		}
		one.Corruptions = lost[p.Number]
		if int(p.Number) < len(remote) {
			one.Remote = &remote[p.Number]
		}
		out.Partitions = append(out.Partitions, one)
	}
	for _, c := range d.Config {
		out.Config = append(out.Config, configEntry{c.Key, c.Value, c.Source.String()})
	}
	return out
}

func (s *session) printDescription(d *pulsemq.TopicDescription, remote []operate.RemotePartition,
	shards []operate.Shard, explain bool) error {
	fmt.Fprintf(s.out, "topic %s, id %s, %s, %s\n\n", d.Name, d.ID,
		counted(len(d.Partitions), "partition"), counted(d.Replicas, "replica"))
	if err := s.printPartitionTable(d, remote); err != nil {
		return err
	}
	fmt.Fprintln(s.out)
	if found := corruptionsOf(d); len(found) > 0 {
		fmt.Fprintln(s.out,
			"CORRUPT: reading these offsets returns CORRUPT_RECORD. All other offsets are readable.")
		if err := s.printCorruptions(found); err != nil {
			return err
		}
		fmt.Fprintln(s.out)
	}
	for _, table := range []topTable{partitionShardTable(partitionShards(d.Partitions)), shardTable(shards)} {
		if len(table.rows) == 0 {
			continue
		}
		if err := s.table(table.header, table.rows); err != nil {
			return err
		}
		fmt.Fprintln(s.out)
	}
	var rows [][]string
	for _, c := range d.Config {
		row := []string{c.Key, c.Value, c.Source.String()}
		if c.Key == proto.TopicConfigMirrorSourceAges && len(c.Value) > 32 { // kilobytes would widen every row
			row[1] = fmt.Sprintf("%.29s...", c.Value)
		} else if c.Key == proto.TopicConfigMirrorHeldGroups && len(c.Value) > 80 {
			row[1] = fmt.Sprintf("%.77s...", c.Value)
		}
		if explain {
			doc, _, _ := strings.Cut(c.Doc, "\n")
			row = append(row, strings.ReplaceAll(doc, "`", ""))
		}
		rows = append(rows, row)
	}
	header := []string{"SETTING", "VALUE", "SOURCE"}
	if explain {
		header = append(header, "DESCRIPTION")
	}
	return s.table(header, rows)
}

func (s *session) printPartitionTable(d *pulsemq.TopicDescription, remote []operate.RemotePartition) error {
	rows := make([][]string, 0, len(d.Partitions))
	header := []string{"PARTITION", "LEADER", "EPOCH", "LOG START", "HIGH WATERMARK", "LOG END",
		"BYTES"}
	replicated := slices.ContainsFunc(d.Partitions,
		func(p pulsemq.PartitionDescription) bool { return len(p.Replicas) > 1 })
	if replicated {
		header = append(header, "REPLICAS")
	}
	if remote != nil {
		header = append(header, "LOCAL START", "REMOTE BYTES")
	}
	for _, p := range d.Partitions {
		row := []string{
			strconv.FormatUint(uint64(p.Number), 10), strconv.FormatUint(uint64(p.Leader), 10),
			strconv.Itoa(int(p.LeaderEpoch)),
			strconv.FormatInt(p.LogStartOffset, 10), strconv.FormatInt(p.HighWatermark, 10),
			strconv.FormatInt(p.LogEndOffset, 10),
			strconv.FormatUint(p.SizeBytes, 10),
		}
		if replicated {
			row = append(row, nodeList(p.Replicas...))
		}
		if int(p.Number) < len(remote) {
			row = append(row, offsetCell(remote[p.Number].LocalStart), strconv.FormatUint(remote[p.Number].RemoteBytes, 10))
		}
		if p.Err != nil {
			row = append(row, p.Err.Error())
		}
		rows = append(rows, row)
	}
	return s.table(header, rows)
}
