package pulsemq

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func (b *bubble) poll(g *GroupConsumer, wantFirst int64) []Record {
	b.Helper()
	records, err := g.Poll(within(b))
	if b.must(err); records[0].Offset != wantFirst {
		b.Fatalf("the poll starts at offset %d, want %d", records[0].Offset, wantFirst)
	}
	return records
}

// ackingPollOf is like pollOf for a group that acks its messages.
func ackingPollOf(g *GroupConsumer) func(context.Context) error {
	return func(ctx context.Context) error {
		records, err := g.Poll(ctx)
		g.AckBatch(records)
		return err
	}
}

func (b *bubble) wantUnfinished(err error, text string) {
	b.Helper()
	if !errors.Is(err, ErrUnfinished) || !strings.Contains(err.Error(), text) || Retriable(err) || loopContinues(err) {
		b.Fatalf("got %v, want a permanent ErrUnfinished with %q", err, text)
	}
}

// wantCommitted waits for the periodic commit.
func (b *bubble) wantCommitted(want int64) {
	b.Helper()
	if time.Sleep(2 * time.Second); b.committed.Load() != want {
		b.Errorf("got the committed offset %d, want %d", b.committed.Load(), want)
	}
}

func TestALoopEndsAtAMessageThatWasNotAcked(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 3, 10)
		g := b.group()
		var failure error
		for r, err := range g.Records(within(b)) {
			if failure = err; err == nil && r.Offset == 0 {
				g.Ack(r)
			}
		}
		b.wantUnfinished(failure, "t/0 offset 1 was not acked before the next read, and will be redelivered. Add group.Ack(record)")
		b.wantCommitted(1)
		b.poll(g, 1)
	})
}

func TestAPollFailsAfterAPartlyAckedBatch(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		store(b.broker, "t", 0, 1, CompressionNone, "a", "b", "c")
		g := b.group()
		records := b.poll(g, 0)
		g.AckBatch([]Record{records[2], records[0]})
		b.wantUnfinished(pollOf(g.Poll)(within(b)), "offset 1")
		g.AckBatch(records) // too late
		b.must(g.Commit(within(b)))
		b.wantUnfinished(g.CommitRecord(within(b), &records[2]), "offset 2")
		b.wantCommitted(1)
		b.poll(g, 1)
	})
}

func TestACanceledLoopGivesItsMessageBackWithoutAnError(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 2, 10)
		g := b.group()
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		for _, err := range g.Records(ctx) {
			b.must(err)
			cancel()
		}
		b.wantCommitted(0)
		b.poll(g, 0)
	})
}

func TestAnEmptyPollIsARead(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		g := b.group(GroupAutoCommit(0))
		b.poll(g, 0)
		b.wantNothing(pollOf(g.Poll))
		b.wantUnfinished(g.Commit(within(b)), "offset 0")
		b.poll(g, 0)
	})
}

func TestACommitInACallbackDoesNotAckTheLastRead(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		store(b.broker, "t", 0, 1, CompressionNone, "a", "b")
		g := b.group(GroupOnRebalance(GroupHooks{Revoked: func(ctx context.Context, g *GroupConsumer, _ []GroupPartition) {
			if err := g.Commit(ctx); err != nil {
				b.Error(err)
			}
		}}))
		g.Ack(&b.poll(g, 0)[0])
		b.must(g.Close(within(b)))
		b.wantCommitted(1)
	})
}

func TestAManualLoopFailsOnlyWhenAMessageIsOverdue(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		store(b.broker, "t", 0, 1, CompressionNone, slices.Repeat([]string{"x"}, 100)...)
		g, began := b.group(GroupAutoCommit(0), GroupMaxPollInterval(5*time.Second)), time.Now()
		var failure error
		for r, err := range g.Records(b.Context()) {
			if failure = err; err != nil {
				continue
			}
			if time.Sleep(100 * time.Millisecond); r.Offset != 10 {
				g.Ack(r)
			}
		}
		b.wantUnfinished(failure, "offset 10 was not acked within 5s")
		if took := time.Since(began); took < 6*time.Second || took > 6200*time.Millisecond {
			b.Errorf("the loop failed after %v, want 5 seconds after offset 10", took)
		}
		b.wantCommitted(10)
		b.poll(g, 10)
	})
}

// ackRig delivers records to a group that has no broker.
type ackRig struct {
	g *GroupConsumer
	p *groupPart
	t taken
}

func newAckRig(records int) *ackRig {
	p := &groupPart{key: partKey{"t", 0}}
	r := &ackRig{&GroupConsumer{atHand: newAtHand(), owned: map[partKey]*groupPart{p.key: p}}, p, taken{records: make([]Record, records)}}
	for i := range r.t.records {
		r.t.records[i].Topic = "t"
	}
	return r
}

func (r *ackRig) read() []Record {
	for i := range r.t.records {
		r.t.records[i].Offset = r.t.through
		r.t.through++
	}
	r.p.deliver(&r.t, 0, len(r.t.records), 0)
	r.g.atHand.last.part = r.p
	return r.t.records
}

func (r *ackRig) ackEach() {
	records := r.read()
	for i := range records {
		r.g.Ack(&records[i])
	}
}

func (r *ackRig) ackBatch() { r.g.AckBatch(r.read()) }

func TestAcksInOrderAllocateNothing(t *testing.T) {
	r := newAckRig(100)
	for name, ack := range map[string]func(){"Ack": r.ackEach, "AckBatch": r.ackBatch} {
		if n := testing.AllocsPerRun(100, ack); n != 0 || r.p.processed != r.t.through {
			t.Errorf("%s: got %v allocations and offset %d, want 0 and %d", name, n, r.p.processed, r.t.through)
		}
	}
}

func BenchmarkGroupAck(b *testing.B) {
	for name, ack := range map[string]func(){"one": newAckRig(1).ackEach, "batch-of-100": newAckRig(100).ackBatch} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				ack()
			}
		})
	}
}

func TestDrainWaitsForAcksFromOtherGoroutines(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		g := b.group(GroupAutoCommit(0))
		records, drained := b.poll(g, 0), make(chan error, 1)
		b.wantNothing(pollOf(g.Poll))
		go func() { drained <- g.Drain(b.Context()) }()
		if synctest.Wait(); !errors.Is(pollOf(g.Poll)(within(b)), ErrClosed) || len(drained) > 0 {
			b.Fatal("Drain must end the polls, and wait for the ack")
		}
		g.AckBatch(records)
		b.must(<-drained)
		b.wantCommitted(1)
	})
}

func TestADrainThatTimesOutNamesTheFirstOpenMessage(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		store(b.broker, "t", 0, 1, CompressionNone, "a", "b")
		g := b.group()
		g.Ack(&b.poll(g, 0)[0])
		if err := g.Drain(within(b)); err == nil || !strings.Contains(err.Error(), "t/0 offset 1") {
			b.Errorf("got %v, want an error that names offset 1", err)
		}
		b.wantCommitted(1)
	})
}

// breakAtSecond acks offset 0, and leaves the loop at offset 1.
func (b *bubble) breakAtSecond() *GroupConsumer {
	store(b.broker, "t", 0, 1, CompressionNone, "a", "b", "c")
	g := b.group()
	for r, err := range g.Records(within(b)) {
		if b.must(err); r.Offset == 1 {
			break
		}
		g.Ack(r)
	}
	return g
}

func TestACommitAfterABreakDoesNotAckTheLoopsMessage(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		g := b.breakAtSecond()
		b.wantUnfinished(g.Commit(within(b)), "offset 1")
		b.wantCommitted(1)
		b.poll(g, 1)
	})
}

func TestAHandoverDoesNotWaitAfterABreak(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		g, began := b.breakAtSecond(), time.Now()
		if g.awaitHandover(b.Context(), g.keys()); time.Since(began) > 0 {
			b.Errorf("the handover took %v, want no wait", time.Since(began))
		}
	})
}

func TestATruncatedMessageDoesNotFinishItsReplacement(t *testing.T) {
	for name, finish := range map[string]func(*ackRig, []Record, callRecords){
		"Ack":          func(r *ackRig, old []Record, _ callRecords) { r.g.Ack(&old[0]) },
		"AckBatch":     func(r *ackRig, old []Record, _ callRecords) { r.g.AckBatch(old) },
		"CommitRecord": func(r *ackRig, old []Record, _ callRecords) { _, _ = r.g.ackForCommit(t.Context(), &old[0]) },
		"handler":      func(r *ackRig, _ []Record, call callRecords) { r.g.finishCall(call) },
	} {
		r := newAckRig(1)
		old, call := slices.Clone(r.read()), callRecords{r.p, 0, 1, r.p.moves}
		r.g.skip(&PartitionError{Topic: "t", Next: 0})
		r.t.through, r.t.records[0].LeaderEpoch = 0, 1
		replacement := r.read()
		if finish(r, old, call); r.p.processed != 0 {
			t.Errorf("%s: got the offset %d, want 0", name, r.p.processed)
		}
		if r.g.AckBatch(replacement); r.p.processed != 1 {
			t.Errorf("%s: got the offset %d after the replacement's ack, want 1", name, r.p.processed)
		}
	}
}

func TestACommitAfterACloseDoesNotStoreWhatARevokeCallbackMayHaveDiscarded(t *testing.T) {
	for _, acked := range []bool{false, true} {
		inBubble(t, 1, func(b *bubble) {
			b.send(0, 1, 10)
			g := b.group(GroupOnRevoked(func([]GroupPartition) {}))
			want, offset := error(ErrStaleEpoch), int64(0)
			if records := b.poll(g, 0); acked {
				g.AckBatch(records)
				want, offset = nil, 1
			}
			b.must(g.Close(within(b)))
			if err := g.Commit(within(b)); !errors.Is(err, want) {
				b.Errorf("acked: %t; got %v, want %v", acked, err, want)
			}
			b.wantCommitted(offset)
		})
	}
}

func TestAFinishedMessageResetsTheBackoffAfterErrUnfinished(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		store(b.broker, "t", 0, 1, CompressionNone, "a", "b")
		g := b.group()
		records := b.poll(g, 0)
		failAndPoll := func(offset int64) time.Duration {
			b.wantUnfinished(pollOf(g.Poll)(within(b)), "was not acked")
			began := time.Now()
			records = b.poll(g, offset)
			return time.Since(began)
		}
		for i, least := range []time.Duration{0, 10 * time.Millisecond, 20 * time.Millisecond, 40 * time.Millisecond} {
			if took := failAndPoll(0); took < least || took > 2*least {
				b.Errorf("after error %d, the poll took %v, want %v to %v", i+1, took, least, 2*least)
			}
		}
		g.Ack(&records[0])
		if took := failAndPoll(1); took > 0 {
			b.Errorf("after an ack, the poll took %v, want no wait", took)
		}
	})
}
