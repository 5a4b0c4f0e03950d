package intent_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

const ok = proto.CodeNone

func TestAcksWaitForTheJoinWithoutDelayingOtherProducers(t *testing.T) {
	f := setUp(t)
	a, b := f.producer(1), f.producer(2)
	f.produce(b, 0)
	f.automatic = false
	f.expect(f.send(f.request(a, 0), f.request(a, 2), f.request(a, 0)))
	if j := f.joins[1]; len(f.joins) != 2 || j.TransactionalID != "billing" || j.First != 2 ||
		j.Partition != f.id || j.Kind != core.IntentRun || j.Number != -1 || j.CheckOnly {
		t.Fatalf("want one more join, for the run at offset 2, but got %+v", f.joins)
	}
	f.plain()
	f.produce(b, 2)
	if pending := f.Owner(f.id).Memory.Pending; pending != 0 {
		t.Errorf("batches that wait only for their coordinator hold %d bytes", pending)
	}
	f.respondToJoins(mail.JoinGranted)
	got := f.expect(f.Responses(), ok, ok, ok)
	if got[0].Offset != 2 || got[1].Offset != 4 || got[2].Offset != 2 || !got[2].Duplicate {
		t.Errorf("want offsets 2, 4 and the duplicate 2 in this order, but got %+v", got)
	}
}

func TestAcksWaitForAnFsyncAtEveryDurability(t *testing.T) {
	for _, durability := range []string{"none", "batch", "sync"} {
		f := setUp(t, "durability", durability)
		p := f.producer(1)
		f.produce(p, 0)
		f.Held = true
		f.expect(f.send(f.request(p, 2)))
		f.Held = false
		f.expect(f.send(), ok)
		f.restart(false)
		if end := f.partition().Replica.LogEndOffset(); end != 4 {
			t.Errorf("with durability %s, a power loss leaves %d of 4 records", durability, end)
		}
	}
}

func TestReplicatedTopicWithoutFsyncWritesAMarkerBeforeItAcks(t *testing.T) {
	f := setUp(t, "durability", "batch")
	f.produce(f.producer(1), 0)
	f.produce(f.producer(2), 0)
	before, want := f.partition().Replica.LastIndex(), core.Index(1)
	if shardtest.Clustered() {
		want++
	}
	f.expect(f.send(f.request(f.producer(1), 2), f.request(f.producer(2), 2)), ok, ok)
	if got := f.partition().Replica.LastIndex() - before; got != want {
		t.Errorf("one turn's batches take %d log entries, want %d", got, want)
	}
}

func TestJoinResultsThatEndTheRun(t *testing.T) {
	f := setUp(t)
	f.automatic = false
	for i, c := range []struct {
		result mail.JoinResult
		code   proto.Code
	}{
		{mail.JoinFenced, proto.CodeInvalidProducerEpoch},
		{mail.JoinRejected, proto.CodeTransactionAborted},
		{mail.JoinTooLarge, proto.CodeTransactionAborted},
		{mail.JoinWrongID, proto.CodeUnknownTransaction},
		{mail.JoinAborted, proto.CodeTransactionAborted},
		{mail.JoinCommitted, proto.CodeTransactionAborted},
	} {
		p, base := f.producer(int64(i)), core.Offset(2*i)
		f.expect(f.send(f.request(p, 0)))
		f.expectStable(base)
		f.respondToJoins(c.result)
		f.expect(f.Responses(), c.code)
		f.expectStable(base + 2)
		f.expectAborted(p, base, c.result != mail.JoinCommitted)
	}
	if s := f.Owner(f.id).Snapshot(); s.Intents.JoinsRejected != 4 || s.Intents.SelfAborts != 4 ||
		s.OpenIntents != 0 {
		t.Errorf("want 4 rejected joins and no open intent, but got %+v and %d", s.Intents, s.OpenIntents)
	}
}

func TestAckTimesOutAndItsRetrySucceeds(t *testing.T) {
	f := setUp(t)
	f.automatic = false
	p := f.producer(1)
	f.expect(f.send(f.request(p, 0)))
	f.respondToJoins(mail.JoinLater)
	f.pass(11 * time.Second)
	f.expect(f.Responses(), proto.CodeTimedOut)
	f.automatic = true
	if a := f.produce(p, 0); !a.Duplicate || a.Offset != 0 {
		t.Errorf("the retry gets %+v, want the duplicate at offset 0", a)
	}
}

func TestOpenIntentsJoinAgainSoThatNoneHangs(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	f.produce(p, 0)
	id := f.lastIntent(p)
	for i, cause := range []func(){
		func() { f.restart(false) },
		func() { f.restart(true) },
		func() { f.pass(10*time.Second + 10*time.Millisecond) },
	} {
		cause()
		if j := f.joins[len(f.joins)-1]; len(f.joins) != i+2 || j.Intent != id || j.TransactionalID != "" ||
			j.CheckOnly {
			t.Fatalf("step %d: want one more join for %v, but got %+v", i, id, f.joins)
		}
		f.expectStable(0)
	}
	if s := f.Owner(f.id).Snapshot(); s.OpenIntents != 1 || s.OldestIntentNanos < int64(10*time.Second) {
		t.Errorf("%d open intents of age %d, want one of at least 10 s", s.OpenIntents, s.OldestIntentNanos)
	}
	f.automatic = false
	f.pass(11 * time.Second)
	f.respondToJoins(mail.JoinFenced)
	f.expectStable(2)
}

func TestAnIntentIsOverdueWhileItsCoordinatorIsDown(t *testing.T) {
	f := setUp(t)
	f.produce(f.producer(1), 0)
	expect := func(when string, from, to time.Duration) {
		t.Helper()
		if got := time.Duration(f.Owner(f.id).Snapshot().TransactionOverdueNanos); got < from || got > to {
			t.Errorf("%s, the intent is overdue by %v, want %v to %v", when, got, from, to)
		}
	}
	for range 8 {
		f.pass(11 * time.Second)
	}
	expect("while the coordinator grants its joins", 0, 0)
	f.automatic = false
	f.pass(71 * time.Second)
	expect("71 s after the last granted join", 61*time.Second, 62*time.Second)
	f.respondToJoins(mail.JoinGranted)
	expect("once the coordinator is back", 0, 0)
}

func TestOneTurnSendsOneRequestToACoordinator(t *testing.T) {
	f := setUp(t)
	f.automatic = false
	var requests []mail.Request
	for _, partition := range f.topic.Partitions {
		if f.Owner(partition.ID) == f.Owner(f.id) {
			shardtest.ProduceN(f.Node, partition.ID, 1, 1, 10)
			for counter := range int64(5) {
				r := f.request(f.producer(counter), 0)
				r.Partition = partition.ID
				requests = append(requests, r)
			}
		}
	}
	f.expect(f.send(requests...))
	if len(f.pending) != 1 || len(f.joins) != 10 {
		t.Errorf("%d requests carry %d joins, want 1 with 10", len(f.pending), len(f.joins))
	}
}

func TestACoordinatorThatIsDownCannotUseUpTheShardsRPCs(t *testing.T) {
	f := setUp(t)
	f.automatic = false
	for counter := range int64(40) {
		f.expect(f.send(f.request(f.producer(counter), 0)))
	}
	if got := f.Owner(f.id).PendingRPCs(); got != 16 {
		t.Errorf("%d RPCs are pending, want 16", got)
	}
	f.respondToJoins(mail.JoinGranted)
	f.respondToJoins(mail.JoinGranted)
	if got := len(f.Responses()); got != 40 {
		t.Errorf("%d of 40 batches are acknowledged", got)
	}
}

func TestAnotherTransactionalIDCannotWriteToARun(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	f.produce(p, 0)
	foreign := func(sequence int32) mail.Request {
		r := f.request(p, sequence)
		r.Body = &mail.Transaction{ID: "other", Producer: p}
		return r
	}
	f.expect(f.send(foreign(2)), proto.CodeUnknownTransaction)
	if end := f.partition().Replica.LogEndOffset(); end != 2 {
		t.Fatalf("the log ends at %d, so the foreign batch was stored", end)
	}

	// A new leader has to ask the coordinator, and must not abort the owner's run.
	f.restart(false)
	f.automatic = false
	f.expect(f.send(foreign(0)))
	f.respondToJoins(mail.JoinWrongID)
	f.expect(f.Responses(), proto.CodeUnknownTransaction)
	f.automatic = true
	f.produce(p, 2)
	f.expectStable(0)
}

// withoutTransactions is the view of a node that has not learned of the coordinators' topic.
type withoutTransactions struct{ core.View }

func (v withoutTransactions) TopicByName(name string) *core.Topic {
	if name == core.TransactionsTopic {
		return nil
	}
	return v.View.TopicByName(name)
}

func TestJoinsWaitUntilTheNodeKnowsTheCoordinators(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	f.produce(p, 0)
	view := f.View
	f.View = withoutTransactions{view}
	f.expect(f.send(f.request(f.producer(2), 0)), proto.CodePartitionUnavailable)
	f.Clock.Advance(11 * time.Second)
	f.Owner(f.id).Tick() // only this shard runs, so that no new view is published
	if f.Owner(f.id).Flush(); len(f.joins) != 1 {
		t.Fatalf("%d joins were sent, want only the first", len(f.joins))
	}
	f.View = view
	if f.run(); len(f.joins) != 2 {
		t.Errorf("%d joins were sent, want the repeated one too", len(f.joins))
	}
}

func TestIntentIDsAreNotReusedAfterALostWrite(t *testing.T) {
	f := setUp(t)
	f.produce(f.producer(2), 0)
	f.automatic = false
	p := f.producer(1)
	if got := f.LoseWrite(f.id, f.request(p, 0)); len(got) != 1 || got[0].Err == nil ||
		!got[0].Err.Retriable() || got[0].Err.Code == proto.CodeNotLeader {
		t.Fatalf("the lost batch gets %+v, want a retriable error", got)
	}
	lost := f.lastIntent(p)
	f.automatic = true
	if a := f.produce(p, 0); a.Duplicate || a.Offset != 2 || f.lastIntent(p).Term <= lost.Term {
		t.Fatalf("the retry gets %+v and intent %v, want offset 2 and a later term than %v", a,
			f.lastIntent(p), lost)
	}
	f.end(f.producer(2), true)
	f.decide(mail.Decision{Intents: []core.IntentID{lost}})
	f.expectStable(2)
}

func TestIntentIDsAreNotReusedAfterAPowerLoss(t *testing.T) {
	f := setUp(t)
	f.plain()
	p, used := f.producer(1), map[core.IntentID]bool{}
	for range 3 {
		f.restart(false)
		f.Held = true
		f.send(f.request(p, 0))
	}
	f.restart(false)
	f.produce(p, 0)
	for _, j := range f.joins {
		if used[j.Intent] {
			t.Fatalf("intent ID %v was sent for two different writes", j.Intent)
		}
		used[j.Intent] = true
	}
}

func TestDeletingTheTopicFailsWritesAndCancelsJoins(t *testing.T) {
	f := setUp(t)
	f.automatic = false
	p, timers := f.producer(1), f.Timers()
	f.expect(f.send(f.request(p, 0)))
	f.Drop(f.id)
	f.expect(f.send(), proto.CodeUnknownTopic)
	if m := f.Owner(f.id); m.PendingRPCs() != 0 || f.Timers() > timers {
		t.Errorf("%d RPCs and %d more timers are left", m.PendingRPCs(), f.Timers()-timers)
	}
	m := f.sendDecision(f.decision(p, true))
	if f.run(); len(f.markers[m.RequestID]) != 1 || f.markers[m.RequestID][0] == ok {
		t.Errorf("the marker's responses are %v, want an error", f.markers[m.RequestID])
	}
}

func TestShutdownDoesNotClaimThatAWaitingBatchWasNotStored(t *testing.T) {
	f := setUp(t)
	f.automatic = false
	f.expect(f.send(f.request(f.producer(1), 0)))
	f.Stop()
	f.expect(f.Responses(), proto.CodeTimedOut)
}
