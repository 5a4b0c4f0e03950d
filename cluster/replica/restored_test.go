package replica

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestEpochAfterAGapBeginsWithARestoredFrame(t *testing.T) {
	both := Voters{1, 2}
	s := newStored(t, both)
	leader, follower := s.nodes[0], s.nodes[1]
	s.produce(1)
	assignLeader := func(epoch core.Term) {
		leader.replicator.ApplyLeaderAssignment(0, LeaderAssignment{Epoch: epoch, Leader: 1, Voters: both, Base: both})
	}
	serve := func(epoch core.Term) {
		assignLeader(epoch)
		s.until("the epoch", func() bool { return leader.MayServe() && s.same() })
	}
	serve(2)
	assignLeader(2 + core.LeaderEpochGap) // this epoch ends before it has written anything
	serve(3 + core.LeaderEpochGap)
	serve(4 + core.LeaderEpochGap)
	serve(4 + 2*core.LeaderEpochGap)
	want := []core.Term{3 + core.LeaderEpochGap, 4 + 2*core.LeaderEpochGap}
	if !slices.Equal(leader.restored, want) || !slices.Equal(follower.restored, want) {
		t.Errorf("restored frames in the epochs %v and %v, want %v", leader.restored, follower.restored, want)
	}
}

// After a forced recovery, a leader must stop waiting for the abandoned nodes. It cannot rely on
// their heartbeats timing out, because they may come back immediately with empty data directories.
func TestLeaderResignsFromAnEpochThatAbandonActivated(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	leader := s.nodes[0]
	a := LeaderAssignment{Epoch: 1 + core.LeaderEpochGap, Leader: 1, Voters: Voters{1}, Base: Voters{1, 2}}
	leader.replicator.ApplyLeaderAssignment(0, a)
	a.Active, a.Base = true, Voters{}
	if leader.replicator.ApplyLeaderAssignment(0, a); !leader.State().HasResigned(a) {
		t.Error("the leader still waits for the promises of the abandoned nodes")
	}
}
