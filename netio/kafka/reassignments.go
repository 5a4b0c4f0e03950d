package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// listReassignments responds with the replica moves that are pending, including those not started
// by a Kafka client.
func (s *session) listReassignments(m *kmsg.ListPartitionReassignmentsRequest) {
	p, response := &plan{session: s}, &kmsg.ListPartitionReassignmentsResponse{}
	done := func(a *mail.Response, e *proto.Error) {
		if response.ErrorCode, response.ErrorMessage = errorOf(e); e == nil {
			response.Topics = s.reassignments(m, a.Body.(*proto.DescribeClusterResponse).Moves)
		}
	}
	if e := s.allowCluster(access.DescribeCluster); e != nil {
		done(nil, e)
	} else {
		p.admin(&proto.DescribeClusterRequest{Moves: true}, done)
	}
	p.respond(response)
}

// reassignments converts the moves of the requested partitions.
func (s *session) reassignments(m *kmsg.ListPartitionReassignmentsRequest,
	moves []proto.PartitionMove) (topics []kmsg.ListPartitionReassignmentsResponseTopic) {
	wanted := make(map[string][]int32)
	for _, t := range m.Topics {
		wanted[t.Topic] = append(wanted[t.Topic], t.Partitions...)
	}
	for _, numbers := range wanted {
		slices.Sort(numbers)
	}
	for _, move := range moves {
		_, requested := slices.BinarySearch(wanted[move.Topic], int32(move.Partition))
		if !requested && m.Topics != nil || move.NextLeader != 0 || core.TopicReserved(move.Topic) ||
			!s.canSee(move.Topic) {
			continue
		}
		p := kmsg.ListPartitionReassignmentsResponseTopicPartition{Partition: int32(move.Partition),
			AddingReplicas:   nodesWithout(move.NextReplicas, move.Replicas),
			RemovingReplicas: nodesWithout(move.Replicas, move.NextReplicas)}
		p.Replicas = append(nodesWithout(move.NextReplicas, nil), p.RemovingReplicas...)
		if n := len(topics); n == 0 || topics[n-1].Topic != move.Topic {
			topics = append(topics, kmsg.ListPartitionReassignmentsResponseTopic{Topic: move.Topic})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, p)
	}
	return topics
}

func nodesWithout(nodes, excluded []uint32) (ids []int32) {
	for _, id := range nodes {
		if !slices.Contains(excluded, id) {
			ids = append(ids, int32(id))
		}
	}
	return ids
}

// alterReassignments moves replicas. Kafka changes a replication factor by listing more or fewer
// replicas for each partition. Here the factor belongs to the topic, so it is changed first.
func (s *session) alterReassignments(m *kmsg.AlterPartitionAssignmentsRequest) {
	response := &kmsg.AlterPartitionAssignmentsResponse{
		AllowReplicationFactorChange: m.Version == 0 || m.AllowReplicationFactorChange}
	if s.conn.Allow(proto.ResourceCluster, "", proto.RightManage) != nil {
		response.ErrorCode, response.ErrorMessage = errorOf(errClusterNotAllowed)
		s.respond(response)
		return
	}
	p, failed := &plan{session: s}, make([]*proto.Error, len(m.Topics))
	for i, t := range m.Topics {
		var factor int
		factor, failed[i] = s.reassignedFactor(t, response.AllowReplicationFactorChange)
		if factor == 0 {
			continue
		}
		p.admin(&proto.AlterClusterRequest{Action: proto.ClusterActionSetFactor, Topic: t.Topic,
			Factor: uint16(factor)}, func(_ *mail.Response, e *proto.Error) {
			if failed[i] = e; e == nil {
				s.logChange("a topic was altered", "topic", t.Topic, "replicas", factor)
				s.warnIfTwoReplicas(t.Topic, factor)
			}
		})
	}
	p.next(func() {
		p := &plan{session: s}
		for i, t := range m.Topics {
			response.Topics = append(response.Topics, p.moveReplicas(t, failed[i]))
		}
		p.respond(response)
	})
}

// reassignedFactor checks the reassignments of a topic. It returns the new replication factor, or 0
// if that stays the same.
func (s *session) reassignedFactor(t kmsg.AlterPartitionAssignmentsRequestTopic,
	mayChange bool) (int, *proto.Error) {
	topic := s.topic(t.Topic, proto.RightSee)
	if topic.err != nil {
		return 0, topic.err
	}
	current := s.replicasOf(topic.Topic)
	changed, factor := make(map[int32]bool), current
	for _, p := range t.Partitions {
		switch {
		case p.Partition < 0 || int(p.Partition) >= len(topic.Partitions):
			return 0, errUnknownPartition
		case p.Replicas == nil:
			return 0, proto.CodeInvalidRequest.Errorf(
				"a reassignment cannot be canceled: reassign the partition to its original replicas")
		case !s.distinctNodes(p.Replicas):
			return 0, errReassignedReplicas
		case len(p.Replicas) != len(t.Partitions[0].Replicas):
			return 0, errReassignedFactor
		case len(p.Replicas) != current:
			changed[p.Partition], factor = true, len(p.Replicas)
		}
	}
	switch {
	case factor == current:
		return 0, nil
	case !mayChange:
		return 0, proto.CodeInvalidReplicationFactor.Errorf(
			"this would change the replication factor from %d to %d, but the request sets AllowReplicationFactorChange to false", current,
			factor)
	case len(changed) != len(topic.Partitions):
		return 0, errReassignedFactor
	}
	if given, ok := topic.Overrides[core.KafkaSettingPrefix+minInSyncKey]; ok {
		if e := checkMinInSync(given, factor); e != nil {
			return 0, e
		}
	}
	return factor, nil
}

var (
	errReassignedReplicas = &proto.Error{Code: proto.CodeInvalidReplicationFactor,
		Text: "the replica list must contain one or more brokers of this cluster, without duplicates"}
	errReassignedFactor = &proto.Error{Code: proto.CodeInvalidReplicationFactor,
		Text: "all partitions of a topic must have the same number of replicas: to change that number, reassign every partition in one request"}
)

// distinctNodes reports whether a list is not empty and names nodes of the cluster, each once.
func (s *session) distinctNodes(ids []int32) bool {
	found := 0
	for _, b := range s.reactor.View().Brokers() {
		if slices.Contains(ids, int32(b.ID)) {
			found++
		}
	}
	return found > 0 && found == len(ids)
}

// moveReplicas adds the moves of a topic to the plan, unless the topic has already failed.
func (p *plan) moveReplicas(t kmsg.AlterPartitionAssignmentsRequestTopic,
	failed *proto.Error) kmsg.AlterPartitionAssignmentsResponseTopic {
	results := make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, len(t.Partitions))
	for i, requested := range t.Partitions {
		r := &results[i]
		r.Partition = requested.Partition
		if failed != nil || p.session.listsAllNodes(requested.Replicas) && !p.session.isPinned(t.Topic, requested.Partition) {
			r.ErrorCode, r.ErrorMessage = errorOf(failed)
			continue
		}
		move := &proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: t.Topic,
			Partition: uint32(requested.Partition)}
		move.Replicas = core.AppendNodeIDs(nil, nodeIDs(requested.Replicas))
		p.admin(move, func(_ *mail.Response, e *proto.Error) {
			if r.ErrorCode, r.ErrorMessage = errorOf(e); e == nil {
				p.session.logChange("a partition was reassigned", "topic", t.Topic, "partition",
					requested.Partition, "replicas", requested.Replicas)
			}
		})
	}
	return kmsg.AlterPartitionAssignmentsResponseTopic{Topic: t.Topic, Partitions: results}
}
