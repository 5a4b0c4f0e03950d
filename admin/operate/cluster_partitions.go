package operate

import (
	"fmt"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// ClusterPartition is a partition in JSON output.
type ClusterPartition struct {
	Topic       string            `json:"topic"`
	Partition   uint32            `json:"partition"`
	Leader      uint32            `json:"leader"`
	LeaderEpoch int32             `json:"leader_epoch"`
	Replicas    []uint32          `json:"replicas"`
	InSync      []uint32          `json:"in_sync"`
	MovingTo    []uint32          `json:"moving_to,omitempty"`
	SizeBytes   uint64            `json:"size_bytes"`
	Followers   []ClusterFollower `json:"followers"`
}

// ClusterFollower is a replica that copies from the leader.
type ClusterFollower struct {
	Node       uint32  `json:"node"`
	Voter      bool    `json:"voter"`
	InSync     bool    `json:"in_sync"`
	LagRecords uint64  `json:"lag_records"`
	LagBytes   uint64  `json:"lag_bytes"`
	LagSeconds float64 `json:"lag_seconds"`
}

type partitionName struct {
	topic  string
	number uint32
}

func (n partitionName) String() string {
	return fmt.Sprintf("topic %s partition %d", n.topic, n.number)
}

// PartitionFilter selects partitions to list. The zero value matches all partitions.
type PartitionFilter struct {
	Topics            []string
	Node              uint32
	Unhealthy, Moving bool
}

// ListPartitions returns the partitions that match a filter.
func (c *ClusterState) ListPartitions(f PartitionFilter) (list []ClusterPartition, err error) {
	for _, topic := range f.Topics {
		if c.Partition(topic, 0).Topic == "" {
			return nil, pulsemq.ErrUnknownTopic.Errorf("there is no topic %q", topic)
		}
	}
	if f.Node != 0 && c.Node(f.Node).ID == 0 {
		return nil, pulsemq.ErrInvalidRequest.Errorf("there is no node with id %d", f.Node)
	}
	targets := map[partitionName][]uint32{}
	for _, m := range c.Moves {
		if m.NextLeader == 0 {
			targets[partitionName{m.Topic, m.Partition}] = m.NextReplicas
		}
	}
	for _, p := range c.Partitions {
		target := targets[partitionName{p.Topic, p.Partition}]
		if len(f.Topics) > 0 && !slices.Contains(f.Topics, p.Topic) ||
			f.Node != 0 && !slices.Contains(p.Replicas, f.Node) ||
			f.Unhealthy && !p.UnderReplicated() || f.Moving && target == nil {
			continue
		}
		followers := []ClusterFollower{}
		for _, f := range p.Followers {
			followers = append(followers, ClusterFollower{f.Node, f.Voter, f.InSync, f.LagRecords,
				f.LagBytes, f.Lag.Seconds()})
		}
		list = append(list, ClusterPartition{p.Topic, p.Partition, p.Leader, p.LeaderEpoch,
			p.Replicas, p.InSync(), target, p.SizeBytes, followers})
	}
	return list, nil
}
