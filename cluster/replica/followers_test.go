package replica

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// withLearner returns a cluster in which node 1 leads, nodes 1 and 2 vote, and node 3 is a learner.
func withLearner() (*direct, LeaderAssignment) {
	d := newDirect(3, 1)
	a := LeaderAssignment{Epoch: 5, Leader: 1, Voters: voters(1, 2), Base: voters(1, 2),
		Target: voters(1, 3)}
	d.assignLeader(a)
	a.Active = true
	d.assignLeader(a)
	d.heard()
	return d, a
}

func (d *direct) assignLeader(a LeaderAssignment) {
	for _, r := range d.replicators {
		r.ApplyLeaderAssignment(0, a)
	}
	d.settle()
}

func TestLearnerIsSentTheLogAndDoesNotCount(t *testing.T) {
	d, _ := withLearner()
	leader, log := d.replicators[0], d.logs[0][0]
	leader.Disconnected(2)
	log.append(5)
	d.write(1, 0, testFrame(17, log.last, "record"))
	d.settle()
	if got := d.logs[2][0].last; got != log.last {
		t.Errorf("the learner's log ends at %v, the leader's at %v", got, log.last)
	}
	if commit := leader.Replica(0).CommittedIndex(); commit != 1 {
		t.Errorf("entry %d is committed without the second voter", commit)
	}
	replicated := &Replicated{replicator: leader}
	for node, want := range map[core.NodeID]bool{1: true, 2: false, 3: true, 4: false} {
		if got := replicated.InSync(node); got != want {
			t.Errorf("node %d is in sync: %v", node, got)
		}
	}
}

func TestLearnerLeavesWithItsPlan(t *testing.T) {
	d, a := withLearner()
	d.assignLeader(a)
	d.want(t, "a plan that stands", "")
	a.Target = Voters{}
	d.assignLeader(a)
	d.want(t, "a plan that is given up", "3: left")
	if d.replicators[0].partitions[0].followerIndex(3) >= 0 {
		t.Error("the leader goes on sending to the learner")
	}
}

// A leader steps down as soon as the metadata assigns another, even if its successor cannot reach
// it. Its shard is notified before the turn ends.
func TestNewerLeaderAssignmentDeposesImmediately(t *testing.T) {
	d, a := withLearner()
	a.Epoch, a.Leader, a.Active = 6, 2, false
	d.replicators[0].ApplyLeaderAssignment(0, a)
	d.want(t, "an appointment of another node", "1: leads false")
}

// A node with a wiped data directory must not reopen an epoch that it led before the wipe, or the
// epoch would have two different histories.
func TestActiveEpochIsNotOpenedAgain(t *testing.T) {
	d := newDirect(1, 1)
	d.assignLeader(LeaderAssignment{Epoch: 5, Leader: 1, Voters: voters(1), Base: voters(1), Active: true})
	d.want(t, "an active epoch", "1: resigned from 5")
}

func TestIdleLeaderLearnsOfItsSuccessorFromAFollower(t *testing.T) {
	d, _ := withLearner()
	d.replicators[1].ApplyLeaderAssignment(0,
		LeaderAssignment{Epoch: 6, Leader: 3, Voters: voters(2, 3), Base: voters(1, 2)})
	if d.settle(); d.replicators[0].IsLeader(0) {
		t.Error("it leads on")
	}
}

// Once the epoch is active, the leader stops sending to the former voters, so no further ack would
// make it recompute its commit index. It must therefore do that when the epoch becomes active.
func TestFirstEntryIsCommittedWhenTheEpochBecomesActive(t *testing.T) {
	d, _ := withLearner()
	d.logs[1][0].lost = 1
	a := LeaderAssignment{Epoch: 6, Leader: 1, Voters: voters(1), Base: voters(1, 2)}
	for _, want := range []core.Index{1, 2} {
		d.replicators[0].ApplyLeaderAssignment(0, a)
		d.settle()
		if got := d.replicators[0].Replica(0).CommittedIndex(); got != want {
			t.Errorf("active %v: entry %d is committed", a.Active, got)
		}
		a.Active = true
	}
}

// Otherwise can-stop would allow a node to stop although the partition couldn't elect a leader without it.
func TestAFollowerThatMayHaveLostEntriesIsNotInSync(t *testing.T) {
	d := newDirect(3, 1)
	d.lead()
	d.heard()
	leader, log := d.replicators[0], d.logs[0][0]
	replicated := &Replicated{replicator: leader}
	want := func(when string, inSync bool) {
		t.Helper()
		if got := replicated.InSync(3); got != inSync {
			t.Errorf("%s: in sync is %v, want %v", when, got, inSync)
		}
	}
	reconnect := func() {
		leader.Connected(3, 1)
		d.links[0].sequence[3] = 0
	}
	reconnect()
	want("before it has responded on a new link", false)
	d.settle()
	want("after it has reported an intact log", true)

	log.append(5)
	d.write(1, 0, testFrame(17, log.last, "record"))
	d.settle()
	d.logs[2][0].Truncate(log.last.Index)
	follower := d.replicators[2]
	saved := follower.Replica(0).Promise
	follower.Remove(0)
	follower.Add(17, d.logs[2][0], Options{SavedPromise: saved, Synced: true, Suspect: true})
	reconnect()
	d.settle()
	want("after it has lost an entry", false)
	if len(log.reads) != 1 {
		t.Fatalf("the leader has %d reads, want one for the lost entry", len(log.reads))
	}
	frame := testFrame(17, log.last, "record")
	slab := leader.ports.Slabs.Get(len(frame))
	leader.ReadDone(log.reads[0], slab.Bytes[:copy(slab.Bytes, frame)], slab)
	d.settle()
	want("after it has caught up", true)
}

// A follower that stopped acknowledging entries that it has accepted would use up its link's credit.
func TestASuspectKeepsAcknowledgingWhenItLearnsItsLeadersEnd(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	s.produce(2)
	s.until("replication", s.same)
	p := s.nodes[1].partition()
	p.Suspect = true
	end := p.log.Last().Index
	p.SetCatchUpTarget(p.Promise.Epoch, end+1)
	if _, acked := p.Ack(p.log); acked != end || p.catchUpTarget == 0 {
		t.Errorf("the follower acknowledges index %d and has target %d, want index %d and a target", acked, p.catchUpTarget, end)
	}
}
