package kafka

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// leaderOfOnlyTopic returns the leader of the first partition, and another node.
func leaderOfOnlyTopic(t *testing.T, nodes []*broker) (leader, other *broker) {
	var id int32
	processtest.Eventually(t, func() bool {
		id = awaitBrokers(t, nodes[0], 3).Topics[0].Partitions[0].Leader
		return id > 0
	})
	return nodes[id-1], nodes[id%3]
}

// knowsLeader reports whether a node names a leader for the first partition.
func knowsLeader(t *testing.T, b *broker) bool {
	c := dial(t, b.kafka)
	defer c.Close()
	m := c.ask(&kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse)
	return m.Topics[0].Partitions[0].Leader > 0
}

func TestIsolatedNodeStopsNamingItselfAsLeader(t *testing.T) {
	t.Parallel()
	nodes, network := startClusterOnNetwork(t)
	createTopic(t, newClient(t, nodes[0]), "orders", 1)
	leader, _ := leaderOfOnlyTopic(t, nodes)
	network.isolateNode(leader)
	processtest.Eventually(t, func() bool { return !knowsLeader(t, leader) })
	awaitBrokers(t, leader, 3)
	network.heal()
	processtest.Eventually(t, func() bool { return knowsLeader(t, leader) })
}

// The isolated node's metadata still matches the file, but the cluster's doesn't.
func TestAFileIsNotComparedWithAnIsolatedNode(t *testing.T) {
	t.Parallel()
	nodes, network := startClusterOnNetwork(t)
	createTopic(t, newClient(t, nodes[0]), "orders", 1)
	isolated, other := leaderOfOnlyTopic(t, nodes)
	other.Ctl.Run("topic alter orders --config retention.ms=1h") // makes diff ask a broker for the default
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	must(t, os.WriteFile(file, []byte("topics: {orders: {}}"), 0o600))
	network.isolateNode(isolated)
	processtest.Eventually(t, func() bool { return !knowsLeader(t, isolated) })
	other.Ctl.Run("topic create extra --config retention.ms=1h")
	if r := isolated.Ctl.Try("diff --prune -f " + file); r.Code != 3 || !strings.Contains(r.Output, "topic extra: delete") {
		t.Errorf("with only the isolated node as a seed, diff returned %+v, want the topic that only the other nodes have", r)
	}
	both := processtest.Pulsectl(t, isolated.native+","+other.native)
	for range 5 { // the client picks a node at random
		if r := both.Try("diff --prune -f " + file); r.Code != 3 || !strings.Contains(r.Output, "topic extra: delete") {
			t.Fatalf("diff returned %+v, want the topic that only the other nodes have", r)
		}
	}
}

// A consumer of one partition often gets its metadata only from that partition's leader, because it has no other connection.
// Java also tries another node whenever that connection happens to be busy, so the test keeps the consumer from the others
// until the leader has disconnected it. The node stays isolated, so the consumer then has to leave it.
func TestConsumersLeaveAnIsolatedNode(t *testing.T) {
	t.Parallel()
	for name, command := range map[string][]string{
		"java":       java(t, "kafka", "Smoke"),
		"librdkafka": {"python3", "smoke/python/smoke.py", "librdkafka"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes, network := startClusterOnNetwork(t)
			createTopic(t, newClient(t, nodes[0]), "smoke", 1)
			leader, other := leaderOfOnlyTopic(t, nodes)
			consumer := launch(t, append(command, "consume", leader.kafka)...)
			deliver := func(value string) {
				must(t, newClient(t, other).ProduceSync(within(t), &kgo.Record{Topic: "smoke", Value: []byte(value)}).FirstErr())
				processtest.Eventually(t, func() bool { return slices.Contains(consumer.printed(), value) })
			}
			deliver("before")
			network.isolateNodeWithClients(leader)
			leader.AwaitLog("the client must ask one of them for the leaders")
			network.isolateNode(leader)
			deliver("after")
		})
	}
}

// franz-go keeps a coordinator that accepts connections, until a metadata response omits the node. A client that has
// no partition on that node asks for one only after MetadataMaxAge. The settings are those of docs/kafka.md.
func TestFranzGoLeavesAFrozenCoordinator(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	coordinator, other := coordinatorOf(t, nodes, "billing")
	createTopic(t, newClient(t, other), "orders", 1)
	client := newClient(t, other, kgo.RequestTimeoutOverhead(500*time.Millisecond), kgo.DialTimeout(500*time.Millisecond),
		kgo.MetadataMinAge(250*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	commits := func() bool {
		m := &kmsg.OffsetCommitRequest{Group: "billing", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}}
		response, err := m.RequestWith(t.Context(), client)
		return err == nil && response.Topics[0].Partitions[0].ErrorCode == 0
	}
	processtest.Eventually(t, commits)
	must(t, coordinator.Halt())
	processtest.Eventually(t, commits)
}
