package operate

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/admin/report"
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

func TestANodeThatIsShuttingDownCountsAsDown(t *testing.T) {
	c := new(ClusterState)
	c.Controller = 1
	var statuses []report.Status
	for id := uint32(1); id <= 3; id++ {
		c.Nodes = append(c.Nodes, pulsemq.Node{ID: id, Address: "a", Up: true, Connected: true, Voter: true, State: pulsemq.NodeActive})
		statuses = append(statuses, report.Status{Broker: report.Broker{Node: id}, Stopping: id == 3})
	}
	m := Maintenance{merge(statuses), c}
	m.countStoppingAsDown()
	if v := m.CheckRestart(2); !c.Node(1).Up || c.Node(3).Up || !slices.Contains(v.Objections, "Node 3 is shutting down.") {
		t.Errorf("got the nodes %+v and the verdict %+v, want a wait for node 3", c.Nodes, v)
	}
}
