package operate

import (
	"slices"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestARollingUpgradeTakesTheControllerLastAndWaitsForReplicas(t *testing.T) {
	c := &ClusterState{Partitions: []pulsemq.PartitionReplicas{{Topic: "t", Leader: 1, Factor: 3,
		Replicas:  []uint32{1, 2, 3},
		Followers: []pulsemq.Follower{{Node: 2}, {Node: 3, InSync: true}}}}}
	c.Controller = 1
	for i, version := range []string{"old", "new", "old"} {
		c.Nodes = append(c.Nodes, pulsemq.Node{ID: uint32(i + 1), Address: "a", Up: true,
			Voter: true, State: pulsemq.NodeActive, Version: version})
	}
	m := Maintenance{Cluster: c}
	if got := m.Outdated("new"); !slices.Equal(got, []uint32{3, 1}) {
		t.Errorf("the order is %v", got)
	}
	for _, caughtUp := range []bool{false, true} {
		c.Partitions[0].Followers[0].InSync = caughtUp
		if v := m.CheckRestart(3); v.OK != caughtUp {
			t.Errorf("node 2 has caught up: %v; %+v", caughtUp, v)
		}
	}
}
