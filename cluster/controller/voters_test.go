package controller

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

func TestFiveNodesGetFiveVoters(t *testing.T) {
	w := steady(t, 5)
	start := func(racks ...string) {
		for i, rack := range racks {
			n := w.m.Node(core.NodeID(i + 1))
			w.apply(&cluster.NodeStart{Node: n.ID, DirectoryID: n.DirectoryID, Start: n.Start + 1,
				Level: core.LevelFloor, Rack: rack})
		}
	}
	start("a", "a", "b", "b", "c")
	if w.step(); len(w.voters) != 5 {
		t.Errorf("the voters are %v, want all five nodes", w.voters)
	}
	start("a", "a", "a", "b", "c") // five voters would not survive the loss of rack a
	if w.step(); !slices.Equal(w.voters, []core.NodeID{1, 4, 5}) {
		t.Errorf("the voters are %v, want one in each rack", w.voters)
	}
}

func TestBootstrapNodeKeepsItsVoteUntilItHasRegistered(t *testing.T) {
	w := newWorld(t, 1, 0)
	w.apply(&cluster.NodeStart{Node: 2, DirectoryID: [16]byte{2}, Start: 1, Level: core.LevelFloor})
	w.c.heartbeat(2, []core.NodeID{1}, w.now)
	if vote, _ := w.c.Members(w.now, w.m, w.voters, nil); !slices.Equal(vote, []core.NodeID{1}) {
		t.Errorf("the voters are %v, want node 1", vote)
	}
}
