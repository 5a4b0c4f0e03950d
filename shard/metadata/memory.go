package metadata

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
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

// checkMemory rejects a command that adds more partitions than there is memory for. In a cluster, the
// ledger has only as much room as the fullest node.
func (s *Service) checkMemory(command cluster.Command) *proto.Error {
	bytes, clustered := s.memoryOf(command), s.shard.Options.Cluster != nil
	if bytes == 0 {
		return nil
	}
	// The ledgers know only the partitions that the shards have created.
	for c := range s.decider.pending() {
		bytes += s.memoryOf(c.command)
	}
	for i := 0; clustered && i < s.queued.Len(); i++ {
		bytes += s.memoryOf((*s.queued.At(i)).command)
	}
	for i := 0; s.current != nil && i < len(s.current.unsent); i++ {
		if unsent := s.current.unsent[i]; unsent.kind == mail.MessageCreatePartition {
			bytes += (unsent.end - unsent.next) * ReplicaMemory(clustered, false)
		}
	}
	return s.shard.Ledger.Reserve(port.Partitions, 0, bytes)
}

// memoryOf returns the most memory that a command takes on any node.
func (s *Service) memoryOf(command cluster.Command) (bytes int) {
	var replicas int
	var placement cluster.Placement
	switch c := command.(type) {
	case *cluster.TopicCreate:
		bytes, replicas, placement = topicBytes, int(c.Partitions), c.Placement
	case *cluster.TopicAlter:
		if t := s.state.View().TopicByID(c.Topic); t != nil {
			replicas, placement = max(0, int(c.Partitions)-len(t.Partitions)), c.Placement
		}
	}
	if placement != nil {
		replicas = 0
		byNode := map[core.NodeID]int{}
		for _, p := range placement {
			for _, node := range p.Voters {
				byNode[node]++
				replicas = max(replicas, byNode[node])
			}
		}
	}
	return bytes + replicas*ReplicaMemory(placement != nil, false)
}
