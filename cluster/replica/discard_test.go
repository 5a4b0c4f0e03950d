package replica

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// Node 1 has records that node 2 lacks, and one of them is corrupt.
func TestUnreadableTailIsDiscardedUnlessItMayBeCommitted(t *testing.T) {
	for _, suspect := range []bool{false, true} {
		both := Voters{1, 2}
		s := newStored(t, both)
		leader, follower := s.nodes[0], s.nodes[1]
		s.produce(2)
		s.until("replication", s.same)
		s.disconnect()
		s.produce(20)
		s.hurt(leader, 4)
		follower.State().Suspect, s.cuts = suspect, !suspect
		leader.partition().own = OwnEntries{} // as after a restart
		leader.replicator.Connected(2, 1)
		for range 10 {
			s.pass(1e9)
			s.reappoint(both, 2)
		}
		if leader.MayServe() == suspect {
			t.Fatalf("with a suspect follower: %v, the leader serves: %v", suspect, suspect)
		}
		if !suspect {
			s.produce(1)
			s.until("replication behind the cut", s.same)
			if end := follower.log.EndOffset(); end != 5 || len(leader.corruptRanges()) > 0 {
				t.Errorf("%d records, damage %v", end, leader.corruptRanges())
			}
		}
	}
}

// Nodes 1, 4 and 5 may have committed an entry. Node 5's data directory is being replaced, and node
// 1, the leader, cannot read the entry. Node 4 may therefore have the last copy.
func TestUnreadableEntryIsKeptIfAReducedBaseMayHaveACopy(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	s.produce(1)
	log, base := s.nodes[0].partition().log, Voters{1, 2, 3, 4}
	index := log.Last().Index
	p := &partition{State: State{Node: 1}, log: log, baseReduced: true}
	p.AssignLeader(LeaderAssignment{Epoch: 3, Leader: 1, Voters: base, Base: base}, log)
	p.role, p.epochStart = roleLeader, index+1
	for node := core.NodeID(2); node <= 4; node++ {
		p.followers = append(p.followers, follower{node: node, state: stateNeedsCopy, next: index})
		if got, want := p.mayDiscardByResponses(index, s.now), node == 4; got != want {
			t.Errorf("nodes 2 to %d lack the entry: may discard it is %v, want %v", node, got, want)
		}
	}
}

// Nodes 2 and 3 have an entry from a later term where the leader has one that it cannot read.
func TestUnreadableEntryIsDiscardedIfFollowersHaveAnother(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	s.produce(1)
	leader, base := s.nodes[0], Voters{1, 2, 3}
	index := leader.Last().Index
	p := &partition{State: State{Node: 1}, log: leader.Replicated, stored: leader.Replicated}
	p.AssignLeader(LeaderAssignment{Epoch: 3, Leader: 1, Voters: base, Base: base}, p.log)
	p.role, p.epochStart = roleLeader, index+1
	for node := core.NodeID(2); node <= 3; node++ {
		p.followers = append(p.followers, follower{node: node, state: stateNeedsCopy, next: index,
			commonIndex: index - 1, last: Position{2, index}})
	}
	if !p.mayDiscardByResponses(index, s.now) {
		t.Error("the partition hangs on an entry that was never committed")
	}
	if leader.store.RecordLostState(leader.log); p.mayDiscardByResponses(index, s.now) {
		t.Error("the entry is discarded, although recovery may have skipped term 2")
	}
}

// Node 3 is down, and node 1 resigns when it loses node 2 as well. The controller prefers intact
// replicas, so node 2 tries to lead before each of node 1's later epochs.
func TestUnreadableOwnEntryIsDiscardedWhileAFollowerIsDown(t *testing.T) {
	all := Voters{1, 2, 3}
	s := newStored(t, all)
	leader := s.nodes[0]
	s.produce(2)
	s.until("replication", s.same)
	s.disconnect()
	s.produce(20)
	s.hurt(leader, 4)
	leader.replicator.resign(leader.Slot, leader.partition())
	s.cuts = true
	leader.replicator.Connected(2, 1)
	for range 10 {
		s.reappoint(all, 2)
		s.pass(1e9)
	}
	if end := leader.log.EndOffset(); end != 4 || !leader.MayServe() {
		t.Errorf("the log has %d records, want 4; serving: %v", end, leader.MayServe())
	}
}
