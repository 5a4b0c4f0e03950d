package intent_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
	"github.com/pulsemq/pulsemq/shard/transaction/coordinator"
	"github.com/pulsemq/pulsemq/shard/transaction/intent"
)

// restartWithCorrupt corrupts the entry of the fixture's partition that contains the given bytes.
func (f *fixture) restartWithCorrupt(stored []byte) {
	f.t.Helper()
	f.stopWithStateFile()
	fs := f.Disks[0].Dir.FS.Kill(1)
	if f.corrupt(fs, ".", stored) == 0 {
		f.t.Fatal("the entry is in no file")
	}
	f.Clock.Advance(time.Millisecond)
	f.Restart(fs)
	if len(f.partition().Replica.CorruptRanges()) == 0 {
		f.t.Fatal("the log has no corrupt range")
	}
}

func TestAnIntentInDoubtDoesNotWaitForeverForADeadNode(t *testing.T) {
	f := setUp(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has other voters")
	}
	p := f.producer(1)
	f.produce(p, 0)
	f.end(p, false)
	f.plain()
	f.automatic = false
	f.restartWithCorrupt(f.lastIntent(p).Append(nil))
	placement := &f.partition().Topic.Partitions[0]
	placement.Voters = append(placement.Voters[:1:1], 2) // a node that never reports
	f.answerJoins(mail.JoinLater)
	if f.pass(time.Minute); len(f.pending) != 0 {
		t.Fatal("the join was sent without waiting for the other voter")
	}
	f.pass(5 * time.Minute)
	f.answerJoins(mail.JoinRejected)
	f.expectStable(3)
}

// A replica that forgot its loss would count as healthy. As the leader, it would then abort an intent
// that the other replicas have committed.
func TestAStateFileRemembersThatAMarkerMayBeLost(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	f.produce(p, 0)
	f.end(p, true)
	f.plain()
	f.automatic = false
	f.restartWithCorrupt(f.lastIntent(p).Append(nil))
	lostAfterRestart := func() bool {
		s := newState(new(recorder))
		if err := s.Restore(f.partition().Transactions.(*intent.State).AppendState(nil)); err != nil {
			t.Fatal(err)
		}
		return s.LostOutcome()
	}
	if !lostAfterRestart() {
		t.Fatal("the stored state does not show that the open intent may have lost its marker")
	}
	f.answerJoins(mail.JoinCommitted)
	if lostAfterRestart() {
		t.Fatal("the stored state still reports a loss after the intent has ended")
	}
}

// The leader's marker would not list the lost batch, which the other replicas still have.
func TestALeaderThatLostARunWritesNoMarkerWhileAHealthyReplicaMayTakeOver(t *testing.T) {
	f := setUp(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has other voters")
	}
	p := f.producer(1)
	f.produce(p, 0)
	entry := f.partition().Log.LastIndex()
	f.plain()
	f.loseEntries(entry, entry+1)
	placement := &f.partition().Topic.Partitions[0]
	placement.Voters = append(placement.Voters[:1:1], 2) // a node that never reports
	before := f.partition().Log.LastIndex()
	request := f.sendDecision(f.decision(p, false))
	if f.pass(time.Minute); f.partition().Log.LastIndex() != before {
		t.Fatal("the marker was written without waiting for the other voter")
	}
	f.pass(5 * time.Minute)
	f.expectMarker(request, proto.CodeNone)
}

func TestACoordinatorThatLostStateWaitsForAHealthyReplica(t *testing.T) {
	f := setUp(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has other voters")
	}
	p, entry := f.writeToTwoPartitions(func() {})
	f.loseEntries(entry, entry+1)
	// The other voter can be added only now, so a second coordinator stands in for the first.
	partition := f.partition().Partition
	placement := &partition.Topic.Partitions[partition.Number]
	placement.Voters = append(placement.Voters[:1:1], 2) // a node that never reports
	c := (&coordinator.Shard{Shard: partition.Shard}).NewCoordinator(partition)
	c.EntriesSkipped()
	c.Start()
	f.pass(time.Minute)
	if err := p.Command(mail.TransactionCommand{Op: mail.TransactionDescribe}); err == nil ||
		!err.Code.Retriable() || !c.Incomplete() {
		t.Fatalf("got %v, want a retriable error while the other voter may take over", err)
	}
	if f.pass(5 * time.Minute); c.Incomplete() || partition.Unavailable != nil {
		t.Fatal("the coordinator is still waiting for a dead node")
	}
}
