package main

import (
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// clusterPartition is a partition in JSON output.
type clusterPartition struct {
	Topic       string            `json:"topic"`
	Partition   uint32            `json:"partition"`
	Leader      uint32            `json:"leader"`
	LeaderEpoch int32             `json:"leader_epoch"`
	Replicas    []uint32          `json:"replicas"`
	InSync      []uint32          `json:"in_sync"`
	MovingTo    []uint32          `json:"moving_to,omitempty"`
	SizeBytes   uint64            `json:"size_bytes"`
	Followers   []clusterFollower `json:"followers"`
}

type clusterFollower struct {
	Node       uint32  `json:"node"`
	Voter      bool    `json:"voter"`
	InSync     bool    `json:"in_sync"`
	LagRecords uint64  `json:"lag_records"`
	LagBytes   uint64  `json:"lag_bytes"`
	LagSeconds float64 `json:"lag_seconds"`
}

// partitionFilter says which partitions are listed; the zero value takes all.
type partitionFilter struct {
	topics            []string
	node              uint32
	unhealthy, moving bool
}

func newClusterPartitions(s *session) *cobra.Command {
	var filter partitionFilter
	cmd := &cobra.Command{
		Use:   "partitions [TOPIC...]",
		Short: "List partitions with their leaders, replicas and lag",
		Long: `Lists the partitions of the given topics or of all, as their leaders see them. LAG is how
many records the slowest follower lacks; -o json has each follower's in records, bytes and seconds.`,
		Example: `  pulsectl cluster partitions orders
  pulsectl cluster partitions --unhealthy
  pulsectl cluster partitions --node 1 -o json`,
		ValidArgsFunction: s.topicNames,
		PreRun:            func(_ *cobra.Command, args []string) { filter.topics = args },
		RunE: s.showCluster(func(c *clusterState) error {
			list, err := filter.list(c)
			switch {
			case err != nil:
				return err
			case s.output == outputJSON:
				return printJSON(s, list...)
			}
			return s.printPartitions(list)
		}),
	}
	flags := cmd.Flags()
	flags.Uint32Var(&filter.node, "node", 0, "only those with a replica on this node")
	flags.BoolVar(&filter.unhealthy, "unhealthy", false,
		"only those that lack a leader or a replica")
	flags.BoolVar(&filter.moving, "moving", false, "only those whose replicas move, or wait to")
	return cmd
}

func (f *partitionFilter) list(c *clusterState) (list []clusterPartition, err error) {
	for _, topic := range f.topics {
		if c.partition(topic, 0).Topic == "" {
			return nil, pulsemq.ErrUnknownTopic.Errorf("there is no topic %q", topic)
		}
	}
	if f.node != 0 && c.node(f.node).ID == 0 {
		return nil, pulsemq.ErrInvalidRequest.Errorf("there is no node with id %d", f.node)
	}
	targets := map[partitionName][]uint32{}
	for _, m := range c.Moves {
		if m.NextLeader == 0 {
			targets[partitionName{m.Topic, m.Partition}] = m.NextReplicas
		}
	}
	for _, p := range c.partitions {
		target := targets[partitionName{p.Topic, p.Partition}]
		if len(f.topics) > 0 && !slices.Contains(f.topics, p.Topic) ||
			f.node != 0 && !slices.Contains(p.Replicas, f.node) ||
			f.unhealthy && !p.UnderReplicated() || f.moving && target == nil {
			continue
		}
		followers := []clusterFollower{}
		for _, f := range p.Followers {
			followers = append(followers, clusterFollower{f.Node, f.Voter, f.InSync, f.LagRecords,
				f.LagBytes, f.Lag.Seconds()})
		}
		list = append(list, clusterPartition{p.Topic, p.Partition, p.Leader, p.LeaderEpoch,
			p.Replicas, p.InSync(), target, p.SizeBytes, followers})
	}
	return list, nil
}

func (s *session) printPartitions(list []clusterPartition) error {
	var rows [][]string
	for _, p := range list {
		var lag uint64
		for _, f := range p.Followers {
			lag = max(lag, f.LagRecords)
		}
		rows = append(rows, []string{p.Topic, strconv.Itoa(int(p.Partition)), nodeList(p.Leader),
			nodeList(p.Replicas...), nodeList(p.InSync...), strconv.FormatUint(lag, 10),
			strconv.FormatUint(p.SizeBytes, 10), nodeList(p.MovingTo...)})
	}
	return s.table([]string{"TOPIC", "PARTITION", "LEADER", "REPLICAS", "IN SYNC", "LAG", "BYTES",
		"MOVING TO"}, rows)
}
