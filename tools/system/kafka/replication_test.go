package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A topic that asks for 2 replicas gets 3, and reassignments change its factor and its nodes.
func TestReplicationFactorAndReassignments(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	c := dial(t, nodes[0].kafka)
	created := c.ask(&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: "orders", NumPartitions: 2, ReplicationFactor: 2}},
	}).(*kmsg.CreateTopicsResponse).Topics[0]
	if created.ErrorCode != 0 || created.ReplicationFactor != 3 {
		t.Fatalf("error %d, %d replicas; want 3 replicas", created.ErrorCode, created.ReplicationFactor)
	}
	reassign := func(replicas ...[]int32) error {
		topic := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: "orders"}
		for i, list := range replicas {
			topic.Partitions = append(topic.Partitions,
				kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: int32(i), Replicas: list})
		}
		response := c.ask(&kmsg.AlterPartitionAssignmentsRequest{
			Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{topic}})
		return kerr.ErrorForCode(
			response.(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0].ErrorCode)
	}
	if err := reassign([]int32{1}); err != kerr.InvalidReplicationFactor {
		t.Errorf("changing the factor of one partition: %v", err)
	}
	if err := reassign([]int32{1, 2, 9}); err != kerr.InvalidReplicaAssignment {
		t.Errorf("an unknown node: %v", err)
	}
	for _, want := range [][][]int32{{{3}, {2}}, {{1, 2, 3}, {1, 2, 3}}} {
		must(t, reassign(want...))
		processtest.Eventually(t, func() bool {
			pending := c.ask(&kmsg.ListPartitionReassignmentsRequest{})
			return len(pending.(*kmsg.ListPartitionReassignmentsResponse).Topics) == 0 &&
				slices.EqualFunc(awaitBrokers(t, nodes[0], 3).Topics[0].Partitions, want,
					func(p kmsg.MetadataResponseTopicPartition, nodes []int32) bool {
						return slices.Equal(slices.Sorted(slices.Values(p.Replicas)), nodes)
					})
		})
	}
}

// A leader without a majority cannot know whether a successor has taken newer commits.
func TestOffsetFetchNeedsConfirmedLeader(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	coordinator, _ := coordinatorOf(t, nodes, "billing")
	admin := newClient(t, coordinator)
	createTopic(t, admin, "orders", 3)
	member := newMember(t, coordinator, "first")
	consume(t, member, spread(t, coordinator, "orders", "a", "b", "c")...)
	awaitCommitted(t, admin, "billing", "orders", 3)
	member.Close() // while it can still leave its group
	var c conn
	fetch := func() error {
		return kerr.ErrorForCode(c.ask(&kmsg.OffsetFetchRequest{Version: 5, Group: "billing",
			Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "orders", Partitions: []int32{0}}},
		}).(*kmsg.OffsetFetchResponse).ErrorCode)
	}
	coordinator, _ = coordinatorOf(t, nodes, "billing")
	transferLeader(t, coordinator, "orders", 0, uint32(slices.Index(nodes, coordinator)+1))
	c = dial(t, coordinator.kafka)
	processtest.Eventually(t, fetch, kerr.CoordinatorLoadInProgress)
	for _, b := range nodes {
		if b != coordinator {
			must(t, b.Halt()) // a kill would close the links, which the leader notices
		}
	}
	if err := fetch(); !kerr.IsRetriable(err) {
		t.Errorf("without a majority: got %v, want a retriable error", err)
	}
}
