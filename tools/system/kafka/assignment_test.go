package kafka

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestExplicitReplicaAssignment(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	c := dial(t, nodes[0].kafka)
	create := func(count int32, assignment map[int32][]int32) error {
		topic := kmsg.CreateTopicsRequestTopic{Topic: "canary", NumPartitions: count, ReplicationFactor: -1}
		for number, replicas := range assignment {
			topic.ReplicaAssignment = append(topic.ReplicaAssignment,
				kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: number, Replicas: replicas})
		}
		return kerr.ErrorForCode(c.ask(&kmsg.CreateTopicsRequest{Version: 7,
			Topics: []kmsg.CreateTopicsRequestTopic{topic}}).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
	}
	grow := func(replicas ...int32) error {
		return kerr.ErrorForCode(c.ask(&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{
			{Topic: "canary", Count: 3, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: replicas}}}},
		}).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode)
	}
	for _, invalid := range []map[int32][]int32{{0: {11, 12, 13}}, {0: {1, 2, 1}}, {0: {-1}}, {0: {}},
		{0: {1}, 1: {1, 2}}, {0: {1}, 2: {2}}, {-1: {1}}, {0: {1, 2, 3, 4}}} {
		if err := create(-1, invalid); err != kerr.InvalidReplicaAssignment {
			t.Errorf("%v: got %v, want INVALID_REPLICA_ASSIGNMENT", invalid, err)
		}
	}
	if err := create(1, map[int32][]int32{0: {1}}); err != kerr.InvalidRequest {
		t.Errorf("an assignment with a partition count: got %v, want INVALID_REQUEST", err)
	}
	must(t, create(-1, map[int32][]int32{0: {3, 2}, 1: {3, 1}}))
	if err := grow(2); err != kerr.InvalidReplicaAssignment {
		t.Errorf("a new partition with too few replicas: got %v, want INVALID_REPLICA_ASSIGNMENT", err)
	}
	must(t, grow(2, 3))
	c.ask(&kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "canary",
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: 1, Replicas: []int32{1, 3}}}}}})
	got := ""
	for _, p := range awaitBrokers(t, nodes[0], 3).Topics[0].Partitions {
		got += fmt.Sprint(p.Replicas)
	}
	if want := "[3 2][1 3][2 3]"; got != want {
		t.Errorf("the replicas are %s, want %s", got, want)
	}

	preferences := func() string { return nodes[0].pulsectl("", "cluster", "preferences", "-o", "json") }
	if shown := preferences(); !strings.Contains(shown, `"pin":[3,2]`) {
		t.Errorf("pulsectl shows %s, want the pin 3,2", shown)
	}
	nodes[0].pulsectl("", "cluster", "unpin", "canary", "--execute")
	processtest.Eventually(t, func() bool { return strings.Contains(preferences(), `"partitions":[]`) })
}
