package operate

import (
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestHealthExplainsARebuildThatDoesNotFit(t *testing.T) {
	c := ClusterState{Partitions: []pulsemq.PartitionReplicas{{Topic: "orders", Leader: 1, Factor: 1, Replicas: []uint32{1}}}}
	c.Controller, c.Blocked = 1, []pulsemq.BlockedMove{{Topic: "orders", Reason: "node 2 has no disk space to spare"}}
	if h := c.Health(); !h.Healthy {
		t.Errorf("got %q, want no problem while the partition has all its replicas", h.Problems)
	}
	c.Partitions[0].Factor = 2
	if got := strings.Join(c.Health().Problems, "\n"); !strings.Contains(got, c.Blocked[0].Reason) {
		t.Errorf("got %q, want the reason for the missing replica", got)
	}
}

func TestHealthNamesANodeWithoutTheClientsListener(t *testing.T) {
	c := ClusterState{Partitions: []pulsemq.PartitionReplicas{{Topic: "orders", Factor: 1, Replicas: []uint32{2}}}}
	c.Controller, c.Nodes = 1, []pulsemq.Node{{ID: 1, Address: "mq1:9190", Up: true, Connected: true},
		{ID: 2, Connected: true, Leaders: 1, Err: pulsemq.ErrUnreachable}}
	if h := c.Health(); h.Up != 2 || len(h.Problems) != 1 || !strings.HasPrefix(h.Problems[0], "node 2 lacks the listener") {
		t.Errorf("got %+v, want two nodes up and only the listener reported", h)
	}
}

func TestHealthNamesACutLink(t *testing.T) {
	c := ClusterState{Partitions: []pulsemq.PartitionReplicas{{Topic: "orders", Leader: 2, Factor: 1, Replicas: []uint32{2}}}}
	c.Controller, c.CutLinks = 2, [][2]uint32{{2, 3}}
	c.Nodes = []pulsemq.Node{{ID: 2, Address: "mq2:9190", Up: true}, {ID: 3, Address: "mq3:9190", Up: true}}
	if h := c.Health(); !h.Healthy {
		t.Errorf("got %q, want no problem while all replicas are in sync", h.Problems)
	}
	c.Partitions[0].Factor = 2
	if h := c.Health(); !strings.HasPrefix(h.Problems[0], "nodes 2 and 3 are up but cannot reach each other") {
		t.Errorf("got %q, want the link first", h.Problems)
	}
}

func TestUnmetPreferencesAreShownButHealthy(t *testing.T) {
	var c ClusterState
	c.Controller = 1
	for i, rack := range []string{"a", "b", "c"} {
		c.Nodes = append(c.Nodes, pulsemq.Node{ID: uint32(i + 1), Address: rack + ":9190", Up: true, Voter: true, Rack: rack})
	}
	for want, p := range map[string]pulsemq.PartitionReplicas{
		"ok":         {LeaderRacks: "gone,a"},
		"elsewhere":  {LeaderRacks: "b", Pin: []uint32{1}},
		"no-replica": {LeaderRacks: "c"},
		"no-node":    {LeaderRacks: "gone"},
		"pinned":     {LeaderRacks: "b", Pin: []uint32{1, 2}},
		"stale-pin":  {Pin: []uint32{1, 4}},
	} {
		p.Leader, p.Factor, p.Replicas, p.Followers = 1, 2, []uint32{1, 2}, []pulsemq.Follower{{Node: 2, InSync: true}}
		c.Partitions = []pulsemq.PartitionReplicas{p}
		if got, h := c.Preferences().Partitions[0].Status, c.Health(); got != want || !h.Healthy {
			t.Errorf("got the status %s and the problems %q, want %s and none", got, h.Problems, want)
		}
	}
}

func TestHealthTellsAnUnreachableLeaderFromAMissingOne(t *testing.T) {
	c := ClusterState{Partitions: []pulsemq.PartitionReplicas{
		{Topic: "orders", Factor: 2, Replicas: []uint32{1, 2}}, {Topic: "orders", Partition: 1, Factor: 1, Replicas: []uint32{3}}}}
	c.Controller, c.Nodes = 1, []pulsemq.Node{{ID: 1, Address: "mq1:9090", Up: true, Connected: true},
		{ID: 2, Address: "mq2:9090", Connected: true, Leaders: 1, Err: pulsemq.ErrUnreachable},
		{ID: 3, Address: "mq3:9090", Leaders: 1, Err: pulsemq.ErrUnreachable}}
	h := c.Health()
	got := strings.Join(h.Problems, "\n")
	for _, want := range []string{"\nleader unreachable from here: 1 partition;", "pulsectl cluster maintenance 2 --execute", "\nno leader: 1 partition "} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
	if h.Healthy || h.Up != 1 || h.Unavailable != 2 {
		t.Errorf("got %+v, want one node up and two partitions unavailable", h)
	}
	c.Partitions = c.Partitions[:1]
	if got := strings.Join(c.Health().Problems, "\n"); strings.Contains(got, "no leader") {
		t.Errorf("got %q, although node 2 leads the only partition", got)
	}
}
