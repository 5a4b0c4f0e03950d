package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file converts explicit replica assignments. The metadata shard validates their nodes.

// topicAssignment returns the replicas of a new topic by partition number.
func (s *session) topicAssignment(t *kmsg.CreateTopicsRequestTopic) ([][]core.NodeID, *proto.Error) {
	lists := make([][]core.NodeID, len(t.ReplicaAssignment))
	for _, a := range t.ReplicaAssignment {
		switch {
		// Release 0.5 ignored both numbers if the assignment listed every node.
		case (t.NumPartitions != -1 || t.ReplicationFactor != -1) && !s.listsAllNodes(a.Replicas):
			return nil, proto.CodeInvalidRequest.Errorf(
				"with a replica assignment, the number of partitions and the replication factor must be -1, but they are %d and %d",
				t.NumPartitions, t.ReplicationFactor)
		case a.Partition < 0 || int(a.Partition) >= len(lists) || lists[a.Partition] != nil:
			return nil, proto.CodeInvalidReplicationFactor.Errorf(
				"unexpected partition %d: the replica assignment must list each of the partitions 0 to %d once",
				a.Partition, len(lists)-1)
		}
		lists[a.Partition] = nodeIDs(a.Replicas)
	}
	return lists, nil
}

// nodeIDs never returns nil.
func nodeIDs(replicas []int32) []core.NodeID {
	ids := make([]core.NodeID, len(replicas))
	for i, id := range replicas {
		ids[i] = core.NodeID(id)
	}
	return ids
}

// withAssignment returns the body of a request that adds partitions. lists may be nil.
func withAssignment(m proto.Message, lists [][]core.NodeID) any {
	if lists == nil {
		return m
	}
	return &mail.Assigned{Body: m, Replicas: lists}
}

// creationErrorOf is like errorOf, for a request that may have an assignment instead of a replication factor.
func creationErrorOf(e *proto.Error, assigned bool) (int16, *string) {
	if assigned && e != nil && e.Code == proto.CodeInvalidReplicationFactor {
		return int16(codeInvalidReplicaAssignment), &e.Text
	}
	return errorOf(e)
}

// listsAllNodes reports whether replicas lists every node of the cluster.
func (s *session) listsAllNodes(replicas []int32) bool {
	return slices.EqualFunc(slices.Sorted(slices.Values(replicas)), s.reactor.View().Brokers(),
		func(id int32, b core.Broker) bool { return id == int32(b.ID) })
}

// isPinned reports whether a partition has an assignment, so that the order of its replicas matters.
func (s *session) isPinned(topic string, number int32) bool {
	t := s.reactor.View().TopicByName(topic)
	return t != nil && int(number) < len(t.Partitions) && core.PinOf(s.reactor.View(), t.Partitions[number].ID) != nil
}

// orderedReplicas lists a partition's replicas. Kafka's tools treat the first as the preferred leader, so the
// assigned replicas come first, and then the leader.
func (s *session) orderedReplicas(p *core.TopicPartition) []int32 {
	ids := make([]int32, 0, max(1, len(p.Voters)))
	for _, nodes := range [...][]core.NodeID{core.PinOf(s.reactor.View(), p.ID), {p.Leader}, p.Voters} {
		for _, id := range nodes {
			if id != 0 && (id == p.Leader || slices.Contains(p.Voters, id)) && !slices.Contains(ids, int32(id)) {
				ids = append(ids, int32(id))
			}
		}
	}
	return ids
}
