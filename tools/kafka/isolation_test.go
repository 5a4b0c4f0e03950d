package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/process/processtest"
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

func TestIsolatedNodeStopsNamingItselfAsLeader(t *testing.T) {
	t.Parallel()
	nodes, network := startClusterOnNetwork(t)
	createTopic(t, newClient(t, nodes[0]), "orders", 1)
	leader, _ := leaderOfOnlyTopic(t, nodes)
	knowsLeader := func() bool {
		c := dial(t, leader.kafka)
		defer c.Close()
		m := c.ask(&kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse)
		return m.Topics[0].Partitions[0].Leader > 0
	}
	network.isolateNode(leader)
	processtest.Eventually(t, func() bool { return !knowsLeader() })
	awaitBrokers(t, leader, 3)
	network.heal()
	processtest.Eventually(t, knowsLeader)
}

// A consumer of one partition often gets its metadata only from that partition's leader, because it has no other connection.
// The node stays isolated, so the consumer has to leave it.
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
			network.isolateNode(leader)
			deliver("after")
		})
	}
}
