package pulsemq

import (
	"context"
	"errors"
	"slices"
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

// seekAtSecond runs a handler that sends for offset 0, and seeks to offset 3 when it first gets offset 1. The send
// takes almost a second. With overtakes, the seek ends before the send does. Otherwise it waits behind the send.
func (b *bubble) seekAtSecond(overtakes bool) (g *GroupConsumer, result <-chan error) {
	store(b.broker, "t", 0, 1, CompressionNone, "a", "b", "c", "d")
	g = b.group(GroupAutoCommit(100 * time.Millisecond))
	p, sought := b.slowProducer(), false
	if overtakes {
		b.broker.SetFault(func(m proto.Message) fakebroker.Fault {
			f := b.respond(m)
			if m.Command() == proto.CommandProduce {
				f.Lag = 900 * time.Millisecond
			}
			return f
		})
	}
	return g, handleInBackground(b.Context(), g, func(ctx context.Context, r *Record) error {
		switch {
		case sought:
			return nil
		case r.Offset == 0:
			return p.SendAsync(ctx, &Message{Topic: "out"}, nil)
		}
		sought = true
		time.Sleep(10 * time.Millisecond) // the send reaches the broker first
		return g.Seek(ctx, "t", 0, StartOffset(3))
	})
}

func TestASeekKeepsAnEarlierCallOpenUntilItsSendIsStored(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		g, _ := b.seekAtSecond(true)
		if time.Sleep(500 * time.Millisecond); b.committed.Load() != 0 || g.Assignment()[0].Offset != 0 {
			b.Errorf("got the commit %d and %v, want offset 0 while the send is pending", b.committed.Load(), g.Assignment())
		}
		b.wantCommitted(4)
	})
}

func TestASendThatFailsAfterASeekRedeliversItsMessage(t *testing.T) {
	for _, overtakes := range []bool{true, false} {
		inBubble(t, 1, func(b *bubble) {
			b.reject(ErrNotAllowed, proto.CommandProduce)
			g, result := b.seekAtSecond(overtakes)
			if err := <-result; !errors.Is(err, ErrNotAllowed) {
				b.Fatalf("the seek overtakes: %t; got %v, want the send's error", overtakes, err)
			}
			b.wantCommitted(0)
			b.poll(g, 0)
		})
	}
}

func TestAnEarlierCallDoesNotFinishALaterDelivery(t *testing.T) {
	r := newAckRig(1)
	r.g.atHand.handling, r.p.sought = true, true
	r.read()
	earlier := callRecords{r.p, 0, 1, r.p.moves}
	r.g.discardForSeek(r.p)
	r.t.through = 0
	r.read()
	if r.g.finishCall(earlier); r.p.processed != 0 {
		t.Errorf("got the offset %d after the earlier call, want 0", r.p.processed)
	}
	if r.g.finishCall(callRecords{r.p, 0, 1, r.p.moves}); r.p.processed != 1 {
		t.Errorf("got the offset %d after the later call, want 1", r.p.processed)
	}
}

func TestACommitWaitsOnlyForTheCallsThatHaveReturned(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		store(b.broker, "t", 0, 1, CompressionNone, slices.Repeat([]string{"x"}, 20)...)
		g, p := b.group(GroupAutoCommit(0)), b.slowProducer()
		handleInBackground(b.Context(), g, func(ctx context.Context, _ *Record) error {
			time.Sleep(400 * time.Millisecond)
			return p.SendAsync(ctx, &Message{Topic: "out"}, nil)
		})
		time.Sleep(500 * time.Millisecond)
		if b.must(g.Commit(b.Context())); b.committed.Load() != 1 {
			b.Errorf("got the committed offset %d, want 1", b.committed.Load())
		}
		b.must(g.Close(b.Context()))
	})
}

func TestACommitInASendCallbackDoesNotWaitForItself(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		g, p := b.group(GroupAutoCommit(0)), b.slowProducer()
		handleInBackground(b.Context(), g, func(ctx context.Context, r *Record) error {
			return p.SendAsync(ctx, &Message{Topic: "out"}, func(Result, error) {
				if err := errors.Join(g.Commit(b.Context()), g.CommitOffset(b.Context(), "t", 0, 1)); err != nil {
					b.Error(err)
				}
			})
		})
		b.wantCommitted(1)
	})
}

func TestCommitOffsetDoesNotPassACallWhoseSendFails(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		store(b.broker, "t", 0, 1, CompressionNone, "a", "b")
		g, p := b.group(), b.slowProducer()
		b.reject(ErrNotAllowed, proto.CommandProduce)
		var commit error
		_ = g.Handle(b.Context(), func(ctx context.Context, r *Record) error {
			if r.Offset == 0 {
				return p.SendAsync(ctx, &Message{Topic: "out"}, nil)
			}
			commit = g.CommitOffset(ctx, "t", 0, 2)
			return commit
		})
		b.wantUnfinished(commit, "offset 0")
		b.wantCommitted(0)
	})
}

func TestOnlyTheFirstCloseReportsAFailedSend(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		p := b.slowProducer()
		b.reject(ErrNotAllowed, proto.CommandProduce)
		b.must(p.SendAsync(b.Context(), &Message{Topic: "out"}, nil))
		if first, second := p.Close(within(b)), p.Close(within(b)); !errors.Is(first, ErrNotAllowed) || second != nil {
			b.Errorf("got %v and then %v, want the send's error and then nil", first, second)
		}
	})
}
