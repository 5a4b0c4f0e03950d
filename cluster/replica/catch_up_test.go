package replica

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

type noSlabs struct{}

func (noSlabs) Get(int) *core.Slab { return nil }

// Replication must work even if no buffer (slab) is free. The cache of recent log entries can
// occupy all of a shard's buffers for as long as nothing is appended.
func TestEntriesAreSentWithoutAStagingSlab(t *testing.T) {
	d, _ := withLearner()
	leader, log := d.replicators[0], d.logs[0][0]
	leader.ports.Slabs = noSlabs{}
	log.append(5)
	frame := testFrame(17, log.last, "record")
	leader.FrameClosed(0, log.last, frame, nil)
	leader.Flush()
	for _, id := range log.reads {
		leader.ReadDone(id, frame, core.HeapSlabs{}.Get(len(frame)))
	}
	log.reads = nil
	d.settle()
	if commit := leader.Replica(0).CommittedIndex(); commit != log.last.Index {
		t.Errorf("%d of %d entries are committed", commit, log.last.Index)
	}
}

// A learner normally gets its leader's address from the leader's promise request. If the learner is
// removed and added back within an epoch, that request is not repeated. The learner must then take
// the address from the leader's offer to copy the log.
func TestOfferPointsANewReplicaToItsLeader(t *testing.T) {
	r := newDirect(2, 1).replicators[1]
	r.ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 5, Leader: 1, Voters: voters(1), Target: voters(1, 2),
		Active: true})
	leader := r.peer(link.Address{Node: 1})
	r.handleCopyOffer(leader, logRange{partition: 17, epoch: 5})
	f := &logCopy{log: &Replicated{replicator: r}, source: leader}
	if r.partitions[0].logCopy = f; !f.wanted() {
		t.Error("the copy is given up before it begins")
	}
}

type noCredit struct{ Links }

func (noCredit) SendBatch(link.Address, []link.Entry, []byte, *core.Slab) bool { return false }

func TestCommitIndexIsSentOnceCreditReturns(t *testing.T) {
	d, _ := withLearner()
	leader := d.replicators[0]
	for want, links := range []Links{noCredit{leader.ports.Links}, leader.ports.Links} {
		leader.ports.Links = links
		for range 4 {
			d.tick(0)
		}
		if got := d.replicators[1].Replica(0).CommittedIndex(); got != core.Index(want) {
			t.Errorf("the follower knows entry %d as committed, want %d", got, want)
		}
	}
}
