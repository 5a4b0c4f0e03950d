package pulsemq

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// slowProducer returns a producer for the topic "out" whose sends take almost a second.
func (b *bubble) slowProducer() *Producer {
	b.broker.Create("out", 1)
	p, err := b.client.NewProducer()
	b.must(err)
	b.broker.SetFault(func(m proto.Message) fakebroker.Fault {
		f := b.respond(m)
		if m.Command() == proto.CommandProduce {
			f.Delay = 900 * time.Millisecond // not at the instant of a periodic commit, whose lower offset could arrive last
		}
		return f
	})
	return p
}

func TestAFailedSendKeepsItsMessageAndCommitsTheEarlierOnes(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		store(b.broker, "t", 0, 1, CompressionNone, "a", "b", "c")
		g, p := b.group(), b.slowProducer()
		b.reject(ErrNotAllowed, proto.CommandProduce)
		err := g.Handle(within(b), func(ctx context.Context, r *Record) error {
			if r.Offset == 0 { // this failure is observed
				return p.SendAsync(ctx, &Message{Topic: "out"}, func(Result, error) {})
			}
			return p.SendAsync(ctx, &Message{Topic: "out"}, nil)
		})
		if !errors.Is(err, ErrNotAllowed) {
			b.Fatalf("got %v, want the send's error", err)
		}
		b.must(p.Flush(within(b)))
		b.wantCommitted(1)
		b.poll(g, 1)
	})
}

func TestALateSendBelongsToNoCall(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		store(b.broker, "t", 0, 1, CompressionNone, "a", "b")
		g, p := b.group(), b.slowProducer()
		b.reject(ErrNotAllowed, proto.CommandProduce)
		var first context.Context
		handleInBackground(b.Context(), g, func(ctx context.Context, r *Record) error {
			if r.Offset == 0 {
				first = ctx
				return nil
			}
			return p.SendAsync(first, &Message{Topic: "out"}, nil)
		})
		b.wantCommitted(2)
		if err := p.Flush(within(b)); !errors.Is(err, ErrNotAllowed) {
			b.Errorf("Flush returned %v, want the send's error", err)
		}
	})
}

func TestCommitRecordInAHandlerWaitsForTheSendsOfEarlierCalls(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		store(b.broker, "t", 0, 1, CompressionNone, "a", "b")
		g, p := b.group(), b.slowProducer()
		result := handleInBackground(b.Context(), g, func(ctx context.Context, r *Record) error {
			if r.Offset == 0 {
				return p.SendAsync(ctx, &Message{Topic: "out"}, nil)
			}
			return g.CommitRecord(ctx, r)
		})
		if time.Sleep(500 * time.Millisecond); b.committed.Load() != 0 {
			b.Error("the commit passed a message whose send is pending")
		}
		b.wantCommitted(2)
		b.must(errors.Join(g.Close(within(b)), <-result))
	})
}

func TestAWorkerStartsItsNextJobWhileSendsArePending(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 5, 10)
		q, p := b.worker(), b.slowProducer()
		var calls atomic.Int32
		go q.Handle(b.Context(), func(ctx context.Context, _ *QueueMessage) error {
			calls.Add(1)
			return p.SendAsync(ctx, &Message{Topic: "out"}, nil)
		})
		if time.Sleep(500 * time.Millisecond); calls.Load() != 5 || b.broker.Settled(proto.SettlementAck) != 0 {
			b.Errorf("got %d calls and %d acks, want 5 and 0", calls.Load(), b.broker.Settled(proto.SettlementAck))
		}
		if b.must(q.Close(within(b))); b.broker.Settled(proto.SettlementAck) != 5 {
			b.Errorf("got %d acks after Close, want 5", b.broker.Settled(proto.SettlementAck))
		}
	})
}

func TestFlushReportsAFailedSendOfAJobThatItsHandlerHasAcked(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		q, p := b.worker(), b.slowProducer()
		b.reject(ErrNotAllowed, proto.CommandProduce)
		go q.Handle(b.Context(), func(ctx context.Context, job *QueueMessage) error {
			job.Ack()
			return p.SendAsync(ctx, &Message{Topic: "out"}, nil)
		})
		time.Sleep(5 * time.Second)
		if err := p.Flush(within(b)); !errors.Is(err, ErrNotAllowed) {
			b.Errorf("Flush returned %v, want the send's error", err)
		}
	})
}
