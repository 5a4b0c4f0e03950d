package intent_test

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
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

func TestATransactionCannotCommitAfterItsCoordinatorLostAnIntent(t *testing.T) {
	f := setUp(t)
	a, b := f.topic.Partitions[0].ID, f.topic.Partitions[1].ID
	f.Intercept = nil
	p := f.NewKafkaTransactionalProducer("billing")
	f.id = p.Coordinator()
	p.Produce(a, 2)
	p.Produce(b, 2)
	term, _ := f.Owner(b).Parts(b).Replica.Epochs().Last()
	// The coordinator's entry for an intent has the partition and then the term.
	entry := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(b)), uint32(term.Term))
	f.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageJoinTransaction }
	f.restartWithCorrupt(entry)
	var err *proto.Error
	for range 2 { // the first request after a restart may be challenged
		err = p.Command(mail.TransactionCommand{Op: mail.TransactionEnd, Commit: true, NewEpoch: true})
		if err == nil {
			t.Fatal("the transaction committed without one of its partitions")
		}
	}
	f.Intercept = nil
	f.pass(11 * time.Second)
	for _, partition := range f.topic.Partitions[:2] {
		if !f.Owner(partition.ID).Parts(partition.ID).Transactions.Aborted().Hides(p.Producer.ID, 0) {
			t.Fatalf("the commit got %v, but partition %d has not aborted its records", err, partition.ID)
		}
	}

	// The range is still corrupt after a restart, but it must not abort later transactions.
	p = f.NewKafkaTransactionalProducer("billing")
	for _, clean := range []bool{false, true} {
		p.Produce(a, 2)
		f.restart(clean)
		p.Commit()
	}
}
