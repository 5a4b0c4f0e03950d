package replica

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// checkMove returns the leader's verdict on a move, once the follower has responded.
func (s *stored) checkMove(target ...core.NodeID) (check MoveCheck) {
	s.t.Helper()
	s.until("a verdict", func() bool {
		if s.nodes[0].InSync(2) {
			check = s.nodes[0].CheckMove(target)
		}
		return check.Ready || check.Holder != 0
	})
	return check
}

func TestAMoveWaitsUntilTheNewReplicaHasRepairedItsGap(t *testing.T) {
	s := newStored(t, Voters{1})
	learner := s.nodes[1]
	s.planLearner()
	s.produce(8)
	learner.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "copies/*", Count: -1})
	s.hurt(learner, 2)
	if check := s.checkMove(2); check.Ready || check.Holder != 1 || check.Offsets.String() != "[2, 3)" {
		t.Fatalf("got %+v, want a wait for offset 2 on node 1", check)
	}
	if check := s.checkMove(1, 2); check.Ready {
		t.Fatal("the new replica may replace another one while it has a gap")
	}
	learner.fs.ClearFaults()
	s.until("the repair", func() bool { return s.checkMove(2).Ready })
	if check := s.checkMove(2); len(check.Offsets) > 0 || len(learner.corruptRanges()) > 0 {
		t.Errorf("got %+v, and the new replica has lost %v", check, learner.corruptRanges())
	}
}

func TestAMoveAcceptsOnlyTheGapsOfTheLeader(t *testing.T) {
	s := newStored(t, Voters{1})
	leader, learner := s.nodes[0], s.nodes[1]
	s.planLearner()
	s.produce(8)
	learner.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "copies/*", Count: -1})
	s.hurt(leader, 2)
	s.hurt(learner, 2)
	if check := s.checkMove(2); !check.Ready || check.Offsets.String() != "[2, 3)" {
		t.Fatalf("got %+v, want a move without offset 2", check)
	}
	s.hurt(learner, 3)
	s.pass(10e9)
	if check := s.checkMove(2); check.Ready || check.Offsets.String() != "[3, 4)" {
		t.Fatalf("got %+v, want a wait for offset 3", check)
	}
	learner.fs.ClearFaults()
	s.until("the repair", func() bool { return s.checkMove(2).Ready })
}

func TestAMoveKeepsTheOnlyReplicaThatHasARecord(t *testing.T) {
	for corrupt := range core.NodeID(2) {
		s := newStored(t, Voters{1, 2})
		s.produce(8)
		s.nodes[1].fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "copies/*", Count: -1})
		s.hurt(s.nodes[corrupt], 2)
		if check := s.checkMove(1 + corrupt); check.Ready || check.Holder != 2-corrupt {
			t.Errorf("a move to the corrupt node %d: got %+v, want a wait for the other", 1+corrupt, check)
		}
		if check := s.checkMove(2 - corrupt); !check.Ready || len(check.Offsets) > 0 {
			t.Errorf("a move to the intact node %d: got %+v", 2-corrupt, check)
		}
	}
}

// Node 3 is down.
func TestAMoveWaitsForAReplicaThatIsDownOnlyIfTheTargetsLackRecords(t *testing.T) {
	s := newStored(t, Voters{1, 2, 3})
	s.produce(8)
	if check := s.checkMove(1, 2); !check.Ready {
		t.Fatalf("got %+v, want a move, because the targets are intact", check)
	}
	s.hurt(s.nodes[0], 2)
	s.hurt(s.nodes[1], 2)
	s.pass(10e9)
	if check := s.checkMove(1, 2); check.Ready || check.Holder != 3 || check.Offsets.String() != "[2, 3)" {
		t.Fatalf("got %+v, want a wait for offset 2 on node 3", check)
	}
}
