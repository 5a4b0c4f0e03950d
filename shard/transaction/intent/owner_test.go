package intent_test

import (
	"slices"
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

// floodWhileDown sends large first writes for a quarter of a shard's memory, while their coordinator is down.
// It returns how many of them wait.
func floodWhileDown(f *fixture, p *shardtest.TransactionalProducer) (waiting int) {
	f.t.Helper()
	f.Intercept = func(m *mail.Message) bool { return dropJoins(m) && m.Partition == p.Coordinator() }
	memory := int(f.Owner(f.id).Options.MemoryBytes)
	for range memory / largeValueBytes / 4 {
		if responses := f.send(largeWrite(f, p)); len(responses) == 0 {
			waiting++
		} else {
			f.expect(responses, proto.CodeOverloaded)
		}
	}
	if waiting == 0 || waiting*largeValueBytes > memory/8 {
		f.t.Fatalf("%d writes of %d bytes wait, want some and at most an eighth of %d bytes", waiting, largeValueBytes, memory)
	}
	return waiting
}

const largeValueBytes = 900 << 10

// largeWrite returns a producer's first batch.
func largeWrite(f *fixture, p *shardtest.TransactionalProducer) mail.Request {
	r := f.requestFor(p.Producer, f.Batch(shardtest.BatchSpec{Records: 1, Value: largeValueBytes,
		Producer: int64(p.Producer.ID), Epoch: p.Producer.Epoch, Timestamp: shardtest.Start.UnixMilli()}))
	r.Body = &mail.Transaction{ID: p.ID, Producer: p.Producer}
	return r
}

func TestACoordinatorThatIsDownLeavesMemoryForOtherProducers(t *testing.T) {
	f, stuck := withCoordinator(t)
	healthy := stuck
	for name := "q"; healthy.Coordinator() == stuck.Coordinator(); name += "q" {
		healthy = f.NewTransactionalProducer(name)
	}
	floodWhileDown(f, stuck)
	f.plain()
	// The rejected write starts its producer's check, so the retry doesn't have to wait.
	f.expect(f.send(largeWrite(f, healthy)), proto.CodeOverloaded)
	f.expect(f.send(largeWrite(f, healthy)), ok)
}

func TestWritesThatWaitForTheirCheckGiveTheirMemoryBack(t *testing.T) {
	for name, end := range map[string]func(*fixture){
		"timeout":  func(f *fixture) { f.pass(time.Minute) },
		"deletion": func(f *fixture) { f.Drop(f.id) },
	} {
		f, p := withCoordinator(t)
		m := f.Owner(f.id)
		others := f.Create("invoices", 4).Partitions
		other := others[slices.IndexFunc(others, func(o core.TopicPartition) bool { return f.Owner(o.ID) == m })].ID
		before := floodWhileDown(f, p)
		end(f)
		f.Responses()
		f.id = other
		if after := floodWhileDown(f, p); after != before {
			t.Errorf("after a %s, %d writes can wait, want %d as before", name, after, before)
		}
	}
}

func TestSmallWritesCountTheSlabThatTheyKeepInUseOnce(t *testing.T) {
	f, p := withCoordinator(t)
	f.Intercept = dropJoins
	const slabBytes = 4 << 20
	slabsMax := int(f.Owner(f.id).Options.MemoryBytes/8) / slabBytes
	inLargeSlab := func() mail.Request {
		r := p.ProduceRequest(f.id, shardtest.BatchSpec{Records: 1, Value: 10})
		small := r.Slab
		r.Slab = core.HeapSlabs{}.Get(slabBytes)
		copy(r.Slab.Bytes, small.Bytes)
		return r
	}
	for range slabsMax {
		r := inLargeSlab()
		r.Slab.Retain()
		f.expect(f.send(r, r))
	}
	f.expect(f.send(inLargeSlab()), proto.CodeOverloaded)
}

func TestTheCheckOfARejectedWriteEndsWithoutALeak(t *testing.T) {
	for name, end := range map[string]func(*fixture){
		"timeout":  func(f *fixture) { f.pass(time.Minute) },
		"shutdown": func(f *fixture) { f.Stop() },
	} {
		f, first := withCoordinator(t)
		second, m := first, f.Owner(f.id)
		for id := "q"; second.Coordinator() == first.Coordinator() || f.Owner(second.Coordinator()) == m; id += "q" {
			second = f.NewTransactionalProducer(id)
		}
		floodWhileDown(f, first)
		f.Intercept = dropJoins
		f.expect(f.send(largeWrite(f, second)), proto.CodeOverloaded)
		if end(f); m.PendingRPCs() != 0 {
			t.Errorf("after a %s, %d RPCs are left", name, m.PendingRPCs())
		}
	}
}

func TestABatchCannotOvertakeOneThatFoundNoMemoryToWait(t *testing.T) {
	for anySequence, gap := range map[bool]proto.Code{false: proto.CodeOutOfOrderSequence, true: proto.CodeUnknownProducer} {
		f, stuck := withCoordinator(t)
		healthy := stuck
		for name := "q"; healthy.Coordinator() == stuck.Coordinator(); name += "q" {
			healthy = f.NewTransactionalProducer(name)
		}
		floodWhileDown(f, stuck)
		write := func(sequence int32) []mail.Response {
			r := f.requestFor(healthy.Producer, f.Batch(shardtest.BatchSpec{Records: 1, Value: largeValueBytes,
				Producer: int64(healthy.Producer.ID), Epoch: healthy.Producer.Epoch, Sequence: sequence}))
			r.Body, r.AnySequence = healthy.Current(), anySequence
			return f.send(r)
		}
		f.expect(write(0), proto.CodeOverloaded)
		f.expect(write(1), gap)
		f.expect(write(0), ok)
		f.expect(write(1), ok)
	}
}
