package metadata

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

// These estimate the heap for an empty partition and for a topic, including their metadata and metrics.
const (
	partitionBytes   = 3400
	replicationBytes = 1200 // in addition, in a cluster
	topicBytes       = 2560
)

// ReplicaMemory returns the memory of an empty replica. A topic's first partition also pays for the topic.
func ReplicaMemory(clustered, first bool) int {
	bytes := partitionBytes
	if clustered {
		bytes += replicationBytes
	}
	if first {
		bytes += topicBytes
	}
	return bytes
}

// checkMemory rejects a command that gives a node more partitions than it has memory for.
func (s *Service) checkMemory(command cluster.Command) *proto.Error {
	bytes, clustered := map[core.NodeID]int{}, s.shard.Options.Cluster != nil
	if s.addMemory(bytes, command); len(bytes) == 0 {
		return nil
	}
	nodes := slices.Sorted(maps.Keys(bytes))
	// The ledgers know only the partitions that the shards have created.
	for c := range s.decider.pending() {
		s.addMemory(bytes, c.command)
	}
	for i := 0; clustered && i < s.queued.Len(); i++ {
		s.addMemory(bytes, (*s.queued.At(i)).command)
	}
	unsentBytes := 0
	for i := 0; s.current != nil && i < len(s.current.unsent); i++ {
		if unsent := s.current.unsent[i]; unsent.kind == mail.MessageCreatePartition {
			unsentBytes += (unsent.end - unsent.next) * ReplicaMemory(clustered, false)
		}
	}
	for _, node := range nodes {
		if err := s.shard.Ledger.CheckNode(node, ledger.Partitions, bytes[node]+unsentBytes); err != nil {
			return err
		}
	}
	return nil
}

// addMemory adds the memory that a command takes on each node that gets replicas.
func (s *Service) addMemory(to map[core.NodeID]int, command cluster.Command) {
	var bytes, partitions int
	var placement cluster.Placement
	switch c := command.(type) {
	case *cluster.Batch:
		for _, command := range c.Commands {
			s.addMemory(to, command)
		}
	case *cluster.TopicCreate:
		bytes, partitions, placement = topicBytes, int(c.Partitions), c.Placement
	case *cluster.TopicAlter:
		if t := s.state.View().TopicByID(c.Topic); t != nil {
			partitions, placement = int(c.Partitions)-len(t.Partitions), c.Placement
		}
	}
	replicas := map[core.NodeID]int{}
	if placement == nil && partitions > 0 {
		replicas[s.shard.Options.Rules.Node] = partitions
	}
	for _, p := range placement {
		for _, node := range p.Voters {
			replicas[node]++
		}
	}
	for node, count := range replicas {
		to[node] += bytes + count*ReplicaMemory(placement != nil, false)
	}
}
