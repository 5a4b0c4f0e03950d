package consensus

import (
	"slices"
	"testing"
)

func (w *world) expectNoLeader(steps int) {
	w.t.Helper()
	for range steps {
		if w.step(); w.leader() != nil {
			w.t.Fatalf("node %d was elected with the vote of a copy, while a voter was down", w.leader().id)
		}
	}
}

// Nodes 1 and 2 commit a command. Node 2 then starts from an earlier snapshot, and node 1 returns late.
func TestCopiedVoterWaitsForTheNewestLog(t *testing.T) {
	for seed := range uint64(20) {
		w := newWorld(t, seed, 3, 3)
		l := w.lead(1)
		w.until(1000, "the same state everywhere", w.same)
		restored := w.nodes[1]
		snapshot := restored.kept
		snapshot.Entries = slices.Clone(snapshot.Entries)
		w.nodes[2].crash(1 << 30)
		l.propose()
		w.until(1000, "a commit", func() bool { return len(w.truth) == 1 && len(l.writes) == 0 })
		for _, n := range w.nodes {
			n.crash(1)
		}
		restored.kept, restored.copied, l.down = snapshot, true, 2000
		w.expectNoLeader(1900)
		w.until(2000, "an election", func() bool { return w.leader() != nil })
		if id := w.leader().id; id != 1 {
			t.Errorf("seed %d: node %d was elected without the committed command", seed, id)
		}
	}
}

func TestClusterOfCopiesElectsALeader(t *testing.T) {
	for seed := range uint64(30) {
		voters := []int{1, 3, 5}[seed%3]
		w := newWorld(t, seed, 5, voters)
		w.lead(1).propose()
		for range w.IntN(10) { // the logs may end at different entries
			w.step()
		}
		for _, n := range w.nodes {
			n.crash(1)
			n.copied = true
		}
		w.until(1000, "an election", func() bool { return w.leader() != nil })
	}
}

func TestTrustedCopyVotesWithoutTheMissingVoter(t *testing.T) {
	w := newWorld(t, 1, 3, 3)
	w.lead(1).crash(1 << 30)
	moved := w.nodes[1]
	moved.crash(1)
	moved.copied = true
	w.expectNoLeader(1000)
	moved.Trust()
	w.until(1000, "an election", func() bool { return w.leader() != nil })
}
