package consensus

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"go.etcd.io/raft/v3/raftpb"
)

// askForState repeats a node's recovery request to the leader for up to five seconds.
func (w *world) askForState(leader *node, from core.NodeID) (stored Stored, ok bool) {
	const token = 7
	for range 500 {
		if err := leader.Step(from, RecoveryRequest(token)); err != nil {
			w.t.Fatal(err)
		}
		for _, p := range w.wire {
			if _, other := ParseRecovery(p.bytes, token+1); other {
				w.t.Fatal("the response to another request was accepted")
			}
			if stored, ok = ParseRecovery(p.bytes, token); ok {
				return stored, true
			}
		}
		w.step()
	}
	return stored, false
}

// A member acknowledges an uncommitted entry and then loses its log. The leader may still count
// that acknowledgment toward a commit, so the recovered state must include the entry.
func TestRecoveredStateHasAllThatTheMemberAcknowledged(t *testing.T) {
	w := newWorld(t, 1, 5, 5)
	leader, lost := w.lead(1), w.nodes[1]
	for _, n := range w.nodes[2:] {
		n.stuck = w.now + 50
	}
	leader.propose()
	acknowledged := leader.last
	w.until(40, "the acknowledgement", func() bool { return lost.log.last() == acknowledged })
	lost.crash(1 << 30)
	stored, ok := w.askForState(leader, lost.id)
	if !ok || stored.Snapshot.Index < acknowledged {
		t.Fatalf("the state ends at entry %d (received: %v), want %d or later", stored.Snapshot.Index, ok,
			acknowledged)
	}
	lost.kept, lost.down = stored, 0
	lost.begin()
	w.until(1000, "a newer entry on the recovered member", func() bool {
		return lost.Status().Applied > stored.Snapshot.Index
	})
}

func TestRecoveredMemberDoesNotVoteTwice(t *testing.T) {
	w := newWorld(t, 1, 5, 5)
	leader, lost := w.lead(1), w.nodes[1]
	lost.crash(1 << 30)
	lost.kept, _ = w.askForState(leader, lost.id)
	lost.down = 0
	lost.begin()
	// The member must not vote in this term, because it may have voted for another candidate before
	// its log was corrupted.
	term := uint64(leader.Status().Term) + 1
	_ = lost.raft.Step(&message{Type: raftpb.MsgVote.Enum(), From: new(uint64(3)), To: new(uint64(2)),
		Term: new(term), LogTerm: new(term), Index: new(uint64(1 << 20))})
	if lost.flush(); lost.kept.Snapshot.Index == 0 || lost.hardState.Vote != 0 {
		t.Errorf("the member has the state of entry %d, and voted for node %d in term %d",
			lost.kept.Snapshot.Index, lost.hardState.Vote, lost.hardState.Term)
	}
}
