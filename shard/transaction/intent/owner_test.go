package intent_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// withCoordinator returns a fixture with a real coordinator, and a producer that it coordinates from
// the other shard.
func withCoordinator(t *testing.T) (*fixture, *shardtest.TransactionalProducer) {
	f := setUp(t)
	f.Intercept = nil
	for name := "p"; ; name += "p" {
		if p := f.NewTransactionalProducer(name); f.Owner(p.Coordinator()) != f.Owner(f.id) {
			return f, p
		}
	}
}

func dropJoins(m *mail.Message) bool { return m.Kind == mail.MessageJoinTransaction }

func TestAWriteWithAnotherUsersProducerIDIsNeverStored(t *testing.T) {
	f, owner := withCoordinator(t)
	f.Own(f.id, "g", 1)
	forged := func(epochsAhead int16) []mail.Request {
		p := core.Producer{ID: owner.Producer.ID, Epoch: owner.Producer.Epoch + epochsAhead}
		batch := f.request(p, 0)
		return []mail.Request{batch, {Kind: mail.RequestGroupOffset, Partition: f.id, LeaderEpoch: -1,
			Body: &mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Transaction: batch.Body.(*mail.Transaction)}}}
	}
	before := f.partition().Replica.LastIndex()
	f.expect(f.send(forged(0)...), proto.CodeUnknownTransaction, proto.CodeUnknownTransaction)
	f.expect(f.send(forged(100)...), proto.CodeUnknownTransaction, proto.CodeUnknownTransaction)

	// While the coordinator is down, a stored write would be joined by the next leader.
	f.Intercept = dropJoins
	f.expect(f.send(forged(0)...))
	if got := f.partition().Replica.LastIndex(); got != before {
		t.Fatalf("the log has grown by %d entries", got-before)
	}
	f.restart(false)
	f.Intercept = nil
	f.pass(time.Second)
	if open := f.Owner(owner.Coordinator()).Snapshot().Transactions.Open; open != 0 {
		t.Errorf("the owner has %d open transactions", open)
	}
	owner.Produce(f.id, 2)
	f.expect(f.send(forged(0)...), proto.CodeUnknownTransaction, proto.CodeUnknownTransaction)
	owner.Commit()
	f.expectStable(2)
}

func TestAProducerIsCheckedOnceAndItsWritesKeepTheirOrder(t *testing.T) {
	f, p := withCoordinator(t)
	write := func() mail.Request { return p.ProduceRequest(f.id, shardtest.BatchSpec{Records: 1, Value: 10}) }
	f.Intercept = dropJoins
	f.expect(f.send(write(), write()))
	f.expect(f.send(write()))
	f.plain()
	f.Intercept = nil
	f.pass(time.Second)
	for i, a := range f.expect(f.Responses(), ok, ok, ok) {
		if a.Offset != core.Offset(1+i) {
			t.Errorf("write %d has offset %d", i, a.Offset)
		}
	}
	p.Commit()
	f.Intercept = dropJoins
	if f.send(write()); f.partition().Replica.LogEndOffset() != 5 {
		t.Error("the next transaction's write waits for the coordinator again")
	}
}

func TestWritesThatWaitForTheirCheckEndWithoutALeak(t *testing.T) {
	for code, end := range map[proto.Code]func(*fixture){
		proto.CodeTimedOut:     func(f *fixture) { f.pass(time.Minute) },
		proto.CodeUnknownTopic: func(f *fixture) { f.Drop(f.id) },
		proto.CodeShuttingDown: func(f *fixture) { f.Stop() },
	} {
		f, p := withCoordinator(t)
		f.Intercept = dropJoins
		m := f.Owner(f.id)
		f.expect(f.send(p.ProduceRequest(f.id, shardtest.BatchSpec{Records: 1, Value: 10})))
		end(f)
		if f.expect(f.Responses(), code); m.PendingRPCs() != 0 {
			t.Errorf("after %v, %d RPCs are left", code, m.PendingRPCs())
		}
	}
}
