package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// startCluster starts nodes 1 to 3, whose topics have three replicas, the last with more settings.
func startCluster(t *testing.T, last ...string) []*broker { return startClusterWith(t, nil, last) }

// startClusterWith is like startCluster, and also takes settings for all nodes.
func startClusterWith(t *testing.T, all, last []string) []*broker {
	c, nodes := newCluster(t, all...)
	nodes[2].Set(last...)
	return startNodes(t, c, nodes)
}

func newCluster(t *testing.T, settings ...string) (*processtest.Cluster, []*broker) {
	c := processtest.NewCluster(t, 1, slices.Concat(baseSettings, []string{"replication.factor=3"}, settings)...)
	return c, []*broker{withKafka(t, c.Nodes[0]), withKafka(t, c.Add()), withKafka(t, c.Add())}
}

func startNodes(t *testing.T, c *processtest.Cluster, nodes []*broker) []*broker {
	c.Start() // node 1 is the only seed, so node 3 may listen anywhere
	for _, b := range nodes {
		awaitBrokers(t, b, 3)
	}
	return nodes
}

func awaitBrokers(t *testing.T, b *broker, count int) (m *kmsg.MetadataResponse) {
	t.Helper()
	c := dial(t, b.kafka)
	processtest.Eventually(t, func() bool {
		m = c.ask(&kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse)
		return len(m.Brokers) == count
	})
	return m
}

// coordinatorOf is the node that coordinates a group, and another one.
func coordinatorOf(t *testing.T, nodes []*broker, group string) (it, other *broker) {
	var id int32
	c := dial(t, nodes[0].kafka)
	processtest.Eventually(t, func() bool {
		id = c.ask(&kmsg.FindCoordinatorRequest{CoordinatorKey: group}).(*kmsg.FindCoordinatorResponse).NodeID
		return id > 0
	})
	return nodes[id-1], nodes[id%3]
}

// A group commits to partitions on all nodes, and goes on when its coordinator's node is killed.
func TestClusterFailover(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	coordinator, b := coordinatorOf(t, nodes, "billing")
	admin := newClient(t, b)
	createTopic(t, admin, "orders", 3)
	member := newMember(t, b, "first")
	consume(t, member, spread(t, b, "orders", "a", "b", "c")...)
	awaitCommitted(t, admin, "billing", "orders", 3)
	before := awaitBrokers(t, b, 3).Topics[0].Partitions

	testTransactionFailover(t, b, coordinator.Crash)
	consume(t, member, spread(t, b, "orders", "d", "e", "f")...)
	awaitBrokers(t, b, 2)
	// The first client would go on asking the coordinator that it knows.
	awaitCommitted(t, newClient(t, b), "billing", "orders", 6)
	dead := int32(slices.Index(nodes, coordinator) + 1)
	for i, old := range before {
		processtest.Eventually(t, func() bool {
			p := awaitBrokers(t, b, 2).Topics[0].Partitions[i]
			if p.Leader < 0 || p.Leader == dead {
				return false
			}
			if len(p.Replicas) != 3 || !slices.Equal(p.OfflineReplicas, []int32{dead}) {
				t.Fatalf("without node %d: %+v", dead, p)
			}
			end := dial(t,
				nodes[p.Leader-1].kafka).ask(&kmsg.OffsetForLeaderEpochRequest{Version: 4,
				Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "orders",
					Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: p.Partition,
						CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: old.LeaderEpoch}}}},
			}).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
			return end.ErrorCode == 0 &&
				(old.Leader != dead || p.LeaderEpoch > old.LeaderEpoch && end.EndOffset == 1)
		})
	}
}

// The other nodes must not wait until they have noticed that a coordinator is gone.
func TestGroupListingsAreCompleteOrFail(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	b := nodes[0]
	admin := newClient(t, b)
	createTopic(t, admin, "orders", 3)
	member := newMember(t, b, "first")
	consume(t, member, spread(t, b, "orders", "a", "b", "c")...)
	awaitCommitted(t, admin, "billing", "orders", 3)
	member.Close()
	coordinator, _ := coordinatorOf(t, nodes, "billing")
	must(t, coordinator.Halt())
	groups := 0
	for _, b := range nodes {
		if b != coordinator {
			c := dial(t, b.kafka)
			processtest.Eventually(t, func() bool {
				listed := c.ask(&kmsg.ListGroupsRequest{}).(*kmsg.ListGroupsResponse)
				groups += len(listed.Groups)
				return listed.ErrorCode == 0
			})
		}
	}
	if groups == 0 {
		t.Error("both remaining nodes responded without an error, but neither listed the group")
	}
}
