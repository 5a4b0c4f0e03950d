package replica

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// restart restarts a node's replica from its existing log.
func (d *direct) restart(node core.NodeID) {
	r := d.replicators[node-1]
	saved := r.Replica(0).Promise
	r.Remove(0)
	r.Add(17, d.logs[node-1][0], Options{SavedPromise: saved, Synced: true})
}

// electWithoutNode1 assigns node 2. Node 1 cannot respond until it is given credit again.
func (d *direct) electWithoutNode1() {
	all := Voters{1, 2, 3}
	d.links[0].noCredit = true
	for _, r := range d.replicators {
		r.ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 6, Leader: 2, Voters: all, Base: all})
	}
	d.settle()
}

// A restarted replica may have been restored from a disk snapshot that lacks the last entry. Here
// only node 1 has that entry, so the new leader must wait for node 1.
func TestElectionAfterARestartWaitsForTheNewestLog(t *testing.T) {
	for _, restarted := range []core.NodeID{2, 3} {
		d := newDirect(3, 1)
		d.lead()
		d.logs[0][0].append(5)
		d.restart(restarted)
		d.electWithoutNode1()
		leader := d.replicators[1]
		if leader.IsLeader(0) {
			t.Fatalf("node %d restarted, and the epoch opened without node 1", restarted)
		}
		d.links[0].noCredit = false
		d.settle()
		reads := d.logs[0][0].reads
		if len(reads) != 1 {
			t.Fatalf("node %d restarted: node 1 has %d reads, want one for its last entry", restarted,
				len(reads))
		}
		d.replicators[0].ReadDone(reads[0], testFrame(17, Position{5, 2}, ""), nil)
		d.settle()
		if log := d.logs[1][0]; !leader.IsLeader(0) || log.TermAt(2) != 5 {
			t.Errorf("node %d restarted: the new leader's log ends at %v, want entry 2 of epoch 5 kept",
				restarted, log.last)
		}
	}
}

func TestRestartedMajorityRecoversWithoutTheRest(t *testing.T) {
	d := newDirect(3, 1)
	d.lead()
	d.restart(2)
	d.restart(3)
	d.electWithoutNode1()
	for range restartChecksMax * ticksPerCheck {
		d.tick(1)
	}
	if !d.replicators[1].IsLeader(0) {
		t.Error("two of three replicas are still waiting for the third")
	}
}

func TestReplicaThatHasCaughtUpDelaysNoElection(t *testing.T) {
	d := newDirect(3, 1)
	d.lead()
	d.restart(3)
	d.replicators[0].Connected(3, 1)
	for range 3 {
		d.tick(0)
	}
	d.electWithoutNode1()
	if !d.replicators[1].IsLeader(0) {
		t.Error("the new leader waits for node 1, although node 3 had caught up")
	}
}

func TestLeaderThatCannotCopyTheNewestLogResigns(t *testing.T) {
	d := newDirect(3, 1)
	d.lead()
	d.logs[0][0].append(5)
	d.restart(3)
	d.electWithoutNode1()
	d.links[0].noCredit = false
	for range (restartChecksMax + 1) * ticksPerCheck { // the reads of node 1 never finish
		d.tick(0)
	}
	if state := d.replicators[1].Replica(0); state.IsOpening() || state.IsLeader() {
		t.Error("the leader with the older log has not resigned")
	}
}
