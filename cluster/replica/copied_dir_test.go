package replica

import (
	"math"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// restartOnCopy restarts nodes on copies of their data directories.
func (d *direct) restartOnCopy(nodes ...core.NodeID) {
	for _, node := range nodes {
		d.replicators[node-1].DistrustUntil(math.MaxInt64)
		d.restart(node)
	}
}

// node2Leads reports whether node 2 leads after node 1 has been silent for longer than a restart waits.
func (d *direct) node2Leads() bool {
	for range 3 * restartChecksMax * ticksPerCheck {
		d.tick(1)
	}
	return d.replicators[1].IsLeader(0)
}

func (d *direct) endDistrust() {
	for _, r := range d.replicators {
		r.DistrustUntil(r.now + 1)
	}
}

func TestElectionThatDependsOnACopyWaits(t *testing.T) {
	for name, end := range map[string]func(*direct){
		"node 1 responds":     func(d *direct) { d.links[0].noCredit = false; d.tick(0) },
		"the deadline passes": (*direct).endDistrust,
	} {
		for _, copies := range [][]core.NodeID{{2}, {3}, {1, 2, 3}} {
			d := newDirect(3, 1)
			d.lead()
			d.restartOnCopy(copies...)
			d.electWithoutNode1()
			if d.node2Leads() {
				t.Fatalf("nodes %v are copies, and the epoch opened without node 1", copies)
			}
			if end(d); !d.node2Leads() {
				t.Errorf("nodes %v are copies, and there is no leader after %s", copies, name)
			}
		}
	}
}

func TestCopyThatHasCaughtUpDelaysNoElection(t *testing.T) {
	d := newDirect(3, 1)
	d.lead()
	d.restartOnCopy(3)
	d.replicators[0].Connected(3, 1)
	for range 3 {
		d.tick(0)
	}
	if d.electWithoutNode1(); !d.replicators[1].IsLeader(0) {
		t.Error("the new leader waits for node 1, although node 3 had caught up")
	}
}

func TestCopyThatHasLostEntriesStaysSuspect(t *testing.T) {
	d := newDirect(3, 1)
	d.lead()
	r := d.replicators[2]
	saved := r.Replica(0).Promise
	r.Remove(0)
	r.DistrustUntil(math.MaxInt64)
	r.Add(17, d.logs[2][0], Options{SavedPromise: saved, Synced: true, Suspect: true})
	d.electWithoutNode1()
	if d.endDistrust(); d.node2Leads() {
		t.Error("the epoch opened with the promise of a replica that has lost entries")
	}
}
