package intent_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

const outOfOrder = proto.CodeOutOfOrderSequence

func TestRetriesAreAcknowledgedOnlyInTheOpenRun(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	f.expect(f.send(f.request(p, 2)), outOfOrder)
	f.produce(p, 0)
	for _, clean := range []bool{false, true} {
		f.restart(clean)
		if a := f.produce(p, 0); !a.Duplicate {
			t.Fatal("the retry was stored again")
		}
		other := f.Batch(shardtest.BatchSpec{Records: 2, Value: 11, Producer: int64(p.ID)})
		f.expect(f.send(f.requestFor(p, other)), outOfOrder)
	}
	for sequence := int32(2); sequence <= 12; sequence += 2 {
		f.produce(p, sequence)
	}
	f.expect(f.send(f.request(p, 0)), outOfOrder) // too old to be recognized

	// An old client keeps its epoch and continues its sequence after an abort.
	f.end(p, false)
	f.expect(f.send(f.request(p, 12)), outOfOrder)
	f.produce(p, 14)
	f.expect(f.send(f.request(p, 12)), outOfOrder)
	f.end(p, true)
	f.expectAborted(p, 12, true)
	f.expectAborted(p, 14, false)

	next := core.Producer{ID: p.ID, Epoch: 1}
	f.expect(f.send(f.request(next, 16)), outOfOrder)
	f.produce(next, 0)
	f.expect(f.send(f.request(p, 16)), proto.CodeInvalidProducerEpoch)
}

// The new leader may already have aborted the run, and the batch may be the next transaction's.
func TestADeposedLeaderDoesNotAcknowledgeARetry(t *testing.T) {
	f := setUp(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster can depose a leader")
	}
	p := f.producer(1)
	f.produce(p, 0)
	f.Send(new(f.request(p, 0)))
	f.Depose(f.topic, 0)
	f.expect(f.send(), proto.CodeTimedOut)
}

func TestABatchThatArrivesAfterItsMarkerIsAborted(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	f.produce(p, 0)
	f.automatic = false
	d := f.decision(p, true)
	f.sendDecision(d)
	f.expect(f.send(f.request(p, 2)))
	f.decide(d) // a repeated marker does not end the new run
	f.expectStable(2)
	f.respondToJoins(mail.JoinRejected)
	f.expect(f.Responses(), proto.CodeTransactionAborted)
	f.expectStable(4)
	f.expectAborted(p, 0, false)
	f.expectAborted(p, 2, true)
	f.expect(f.send(f.request(p, 2)), outOfOrder)
}

func TestProducersWithOpenRunsAreNotEvicted(t *testing.T) {
	f := setUp(t)
	open, idle, stranger := f.producer(1), f.producer(2), f.producer(3)
	oldClient := func(p core.Producer, sequence int32) mail.Request {
		r := f.request(p, sequence)
		r.AnySequence = true
		return r
	}
	f.produce(open, 0)
	f.produce(idle, 0)
	f.end(idle, true)
	f.expect(f.send(oldClient(stranger, 6)), proto.CodeUnknownProducer)
	for id := range int64(3) { // each new producer evicts those that have been idle for an hour
		f.pass(40 * time.Minute)
		f.expect(f.send(f.ProduceRequest(f.id, shardtest.BatchSpec{Records: 1, Producer: id})), ok)
	}
	for _, clean := range []bool{false, true} {
		f.restart(clean)
		if a := f.produce(open, 0); !a.Duplicate {
			t.Fatal("the producer with an open run was forgotten")
		}
		f.expect(f.send(f.request(idle, 2)), outOfOrder)
	}
	f.expect(f.send(oldClient(idle, 2)), ok)
}

func TestDescribeProducers(t *testing.T) {
	f := setUp(t)
	f.expect(f.send(f.ProduceRequest(f.id, shardtest.BatchSpec{Records: 3, Producer: 7, Epoch: 2})), ok)
	p := f.producer(1)
	f.produce(p, 0)
	now := f.Clock.Wall / int64(time.Millisecond)
	want := []mail.ProducerState{
		{Producer: core.Producer{ID: 7, Epoch: 2}, LastSequence: 2, LastTime: now, OpenFrom: -1},
		{Producer: p, LastSequence: 1, LastTime: now, OpenFrom: 3}}
	a := f.One(mail.Request{Kind: mail.RequestProducers, Partition: f.id, LeaderEpoch: -1})
	if got, _ := a.Body.([]mail.ProducerState); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", a, want)
	}
}

func (f *fixture) requestWith(p core.Producer, sequence int32, a proto.Attributes) mail.Request {
	var b proto.BatchBuilder
	b.UseAttributes()
	if err := b.Append(&proto.Record{Headers: a.AppendHeaders(nil, nil)}); err != nil {
		f.t.Fatal(err)
	}
	batch, err := b.Build()
	if err != nil {
		f.t.Fatal(err)
	}
	batch.SetProducer(int64(p.ID), p.Epoch, sequence)
	return f.requestFor(p, batch)
}

func TestInvalidBatchesAreRejectedAndNothingIsWritten(t *testing.T) {
	f := setUp(t, "dedup.window.ms", "60000")
	p := f.producer(1)
	changed := func(change func(*mail.Request)) mail.Request {
		r := f.request(p, 0)
		change(&r)
		return r
	}
	reject := func(r mail.Request, text string) {
		t.Helper()
		before := f.Owner(r.Partition).Parts(r.Partition).Replica.LastIndex()
		if got := f.send(r); len(got) != 1 || got[0].Err == nil || got[0].Err.Retriable() ||
			!strings.Contains(got[0].Err.Text, text) {
			t.Errorf("got %+v, want a permanent error with %q", got, text)
		}
		if f.Owner(r.Partition).Parts(r.Partition).Replica.LastIndex() != before {
			t.Errorf("the log grew although the batch was rejected with %q", text)
		}
	}
	reject(changed(func(r *mail.Request) { r.Body = nil }), "names no transaction")
	reject(changed(func(r *mail.Request) { r.Body = &mail.Transaction{ID: "x", Producer: f.producer(2)} }),
		"differ from the request's")
	reject(f.request(core.Producer{ID: 7}, 0), "not those of a transaction")
	reject(f.request(core.Producer{ID: core.TransactionalProducer(16, 1)}, 0), "no coordinator")
	reject(changed(func(r *mail.Request) { r.Acks = uint8(proto.AcksNone) }), "acks=0")
	reject(changed(func(r *mail.Request) { r.Partition = f.coordinatorID() }), core.TransactionsTopic)
	reject(f.requestWith(p, 0, proto.Attributes{ID: []byte("a")}), "dedup.window.ms=0")
	reject(f.requestWith(p, 0, proto.Attributes{Delay: 1000}), "scheduled messages")
	f.expect(f.send(f.requestWith(p, 0, proto.Attributes{Priority: 1})), ok)
}

func TestMessageIDsOfATransactionAreNeverRemembered(t *testing.T) {
	f := setUp(t, "dedup.window.ms", "0")
	p, id := f.producer(1), proto.Attributes{ID: []byte("a")}
	f.expect(f.send(f.requestWith(p, 0, id)), ok)
	f.end(p, false)
	f.expect(f.send(mail.Request{Kind: mail.RequestAdmin, Body: &proto.AlterTopicRequest{Name: "orders",
		Set: []proto.TopicConfig{{Key: "dedup.window.ms", Value: "600000"}}}}), ok)
	f.restart(false)
	if a := f.ProduceAttributes(f.id, id); a.Err != nil || a.Body != nil {
		t.Errorf("a message with the ID of an aborted one gets %+v, want it stored", a)
	}
}

func TestOldBatchesWithTransactionalProducerIDsStayPlain(t *testing.T) {
	f := setUp(t)
	p := f.producer(1)
	old := shardtest.BatchSpec{Records: 3, Producer: int64(p.ID), Epoch: 9}
	// Releases 0.1 and 0.2 stored any producer ID that a client made up.
	r := f.ProduceRequest(f.id, old)
	if _, err := f.partition().Replica.Append(r.Slab.Bytes[r.Start:r.Start+r.Bytes], &segment.Entry{Slab: r.Slab,
		Start: r.Start, Bytes: r.Bytes, Span: 3, RecordsCRC: r.RecordsCRC, Level: core.DurabilitySync}); err != nil {
		t.Fatal(err)
	}
	f.RunUntilIdle()
	f.restart(false)
	if got := len(f.ReadAll(f.id)); got != 3 || f.partition().Transactions != nil || len(f.joins) > 0 {
		t.Fatalf("%d of 3 old records are readable, and %d joins were sent", got, len(f.joins))
	}
	f.decide(mail.Decision{})
	f.produce(p, 0) // the old batch's epoch does not fence it
	f.restart(false)
	f.expectStable(3)
	f.produce(p, 2)
	f.end(p, false)
	f.expectAborted(p, 0, false)
	f.expectAborted(p, 3, true)
}

func TestLimitsOfAPartition(t *testing.T) {
	f := setUp(t, "producer.overload", "delay")
	var requests []mail.Request
	for counter := range int64(core.IntentsPerPartitionMax) {
		requests = append(requests, f.request(f.producer(counter), 0))
	}
	if got := f.send(requests...); len(got) != len(requests) ||
		slices.ContainsFunc(got, func(a mail.Response) bool { return a.Err != nil }) {
		t.Fatalf("not all of %d batches were acknowledged", len(requests))
	}
	last := f.producer(core.IntentsPerPartitionMax)
	f.expect(f.send(f.request(last, 0)), proto.CodeOverloaded)
	f.produce(f.producer(0), 2)
	f.restart(true)

	all := mail.Decision{Intents: make([]core.IntentID, core.IntentsPerTransactionMax-len(requests))}
	for _, j := range f.joins[:len(requests)] {
		all.Intents = append(all.Intents, j.Intent)
	}
	f.decide(all)
	f.expectStable(f.partition().HighWatermark())

	f.automatic = false
	f.expect(f.send(f.request(last, 0)))
	requests = nil
	for range 16_384 {
		requests = append(requests, f.request(last, 0))
	}
	f.expect(f.send(requests...), proto.CodeOverloaded)
	f.plain()
}

func TestCompressedBatchesStayInTheirTransaction(t *testing.T) {
	f := setUp(t, "compression.validate", "true", "message.timestamp.type", "append")
	p := f.producer(1)
	compressed := f.requestFor(p, f.Batch(shardtest.BatchSpec{Records: 2, Value: 500,
		Codec: proto.CodecGzip, Producer: int64(p.ID)}))
	got := f.expect(f.send(compressed, f.request(p, 2)), ok, ok)
	if got[0].Offset != 0 || got[1].Offset != 2 || got[0].Timestamp <= 0 {
		t.Errorf("got %+v, want offsets 0 and 2 with append times", got)
	}
	f.restart(false)
	f.expectStable(0)
	f.expect(f.send(f.requestFor(p, f.Batch(shardtest.BatchSpec{Records: 2, Value: 500,
		Codec: proto.CodecGzip, Producer: int64(p.ID)}))), ok)
}
