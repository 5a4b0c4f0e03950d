package controller

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

func TestThePreferredLeaderTakesOver(t *testing.T) {
	w := steady(t, 3)
	id := w.apply(&cluster.TopicCreate{Topic: core.TopicID{99}, Name: "pinned", Partitions: 1, Replicas: 3,
		Placement: cluster.Placement{{Leader: 2, Voters: []core.NodeID{1, 2, 3}, Pin: []core.NodeID{2, 1, 3}}},
	}).Topic.Partitions[0].ID
	ledBy3 := func(_ *core.Topic, other core.PartitionID, a *cluster.LeaderAssignment) bool {
		return other != id || a.Leader == 3 && a.Active
	}
	healthy := int(int64(healthyAfter)/stepTime) + 100
	w.runSteps(healthy)
	w.apply(&cluster.PartitionRepin{Partition: id, Pin: []core.NodeID{3, 2, 1}})
	w.until(100, "node 3 leads after the reassignment", ledBy3)

	w.nodes[3].end()
	w.c.peers.NodeExited(3)
	w.until(10, "every partition is led", w.served)
	w.nodes[3].up = true
	w.until(healthy, "node 3 leads after its restart", ledBy3)
}
