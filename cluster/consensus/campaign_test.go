package consensus

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// ledByOne returns three voters with the same log, of which the first leads.
func ledByOne(t *testing.T, seed uint64) *world {
	w := newWorld(t, seed, 3, 3)
	w.lead(1)
	w.until(100, "all have the same log", func() bool {
		return w.nodes[1].Status().Applied == w.nodes[0].last && w.nodes[2].Status().Applied == w.nodes[0].last
	})
	return w
}

// electWithoutTicks delivers messages and completes writes until there is a leader.
func (w *world) electWithoutTicks() *node {
	w.t.Helper()
	for range 20 {
		wire := w.wire
		w.wire = nil
		for _, p := range wire {
			if to := w.nodes[p.to-1]; to.Group != nil {
				_ = to.Step(p.from, p.bytes)
			}
		}
		for _, n := range w.nodes {
			for n.Group != nil && len(n.writes) > 0 {
				done := n.writes[0]
				n.writes = n.writes[1:]
				n.Written(done)
			}
		}
		if l := w.leader(); l != nil {
			return l
		}
	}
	w.t.Fatal("the election waits for a tick")
	return nil
}

func TestFailedLeaderIsReplacedWithoutATick(t *testing.T) {
	for _, firstLags := range []bool{false, true} {
		w, want := ledByOne(t, 1), 2
		if firstLags {
			w.cut[[2]core.NodeID{1, 2}], want = true, 3
			w.nodes[0].propose()
			w.until(50, "node 3 has a longer log", func() bool { return w.nodes[2].Status().Applied > w.nodes[1].last })
		}
		w.nodes[0].crash(1000)
		w.wire = nil
		w.nodes[1].LeaderSilent(1)
		w.nodes[2].LeaderSilent(1)
		w.nodes[1].LeaderFailed(1)
		if l := w.electWithoutTicks(); int(l.id) != want {
			t.Errorf("node %d leads, want node %d", l.id, want)
		}
	}
}

func TestOneVoterCannotDeposeALeaderThatTheOthersHear(t *testing.T) {
	w := ledByOne(t, 1)
	before := w.nodes[0].Status().Term
	w.nodes[1].LeaderSilent(1)
	w.nodes[1].LeaderFailed(1)
	for range 3 * electionTicks * tickSteps {
		w.step()
	}
	if s := w.nodes[1].Status(); s.Leader != 1 || s.Term != before {
		t.Errorf("node 2 has the status %+v, want the leader 1 in term %d", s, before)
	}
}
