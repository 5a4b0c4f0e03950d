package pulsemq

import (
	"context"
	"testing"
)

// collect runs a handler in manual mode that only collects its messages, and returns them.
func (b *bubble) collect() (*GroupConsumer, []Record) {
	store(b.broker, "t", 0, 1, CompressionNone, "a", "b", "c")
	g := b.group(GroupAutoCommit(0))
	var rows []Record
	handleInBackground(b.Context(), g, func(_ context.Context, r *Record) error {
		rows = append(rows, *r)
		return nil
	})
	if len(rows) != 3 {
		b.Fatalf("the handler got %d messages, want 3", len(rows))
	}
	return g, rows
}

func TestAHandlerInManualModeCausesNoCommit(t *testing.T) {
	for name, event := range map[string]func(*bubble, *GroupConsumer){
		"interval":  func(*bubble, *GroupConsumer) {},
		"rebalance": func(b *bubble, g *GroupConsumer) { g.giveUp(b.Context(), g.keys()) },
		"close":     func(b *bubble, g *GroupConsumer) { b.must(g.Close(within(b))) },
		"gap": func(b *bubble, g *GroupConsumer) {
			g.commitSkipped(b.Context(), &PartitionError{Topic: "t", Next: 3})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(b *bubble) {
				g, _ := b.collect()
				event(b, g)
				b.wantCommitted(0)
			})
		})
	}
}

func TestTheApplicationCommitsWhatItsHandlerHasCollected(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		g, rows := b.collect()
		b.must(g.CommitRecord(within(b), &rows[0]))
		b.wantCommitted(1)
		b.must(g.Commit(within(b)))
		b.wantCommitted(3)
		b.send(0, 1, 10)
		b.must(g.Close(within(b)))
		b.wantCommitted(3)
	})
}

func TestAnAckInAHandlerIsCommittedInManualMode(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 2, 10)
		g := b.group(GroupAutoCommit(0))
		handleInBackground(b.Context(), g, func(_ context.Context, r *Record) error {
			g.Ack(r)
			return nil
		})
		b.wantCommitted(2)
	})
}

func TestAnAckCommitsWhatAHandlerHasCollected(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		g, rows := b.collect()
		g.Ack(&rows[0])
		g.Ack(&rows[2])
		b.wantCommitted(1)
		g.AckBatch(rows)
		b.wantCommitted(3)
	})
}

func TestAHandlerThatNeverCommitsNeedsBoundedMemory(t *testing.T) {
	r := newAckRig(1)
	for range 2 * collectedRangesMax {
		offset := r.read()[0].Offset
		r.g.finishCall(callRecords{r.p, offset, offset + 1, 0})
		r.t.through++ // a gap
	}
	if n, at := len(r.p.collected.ranges), r.p.automaticCommit().offset; n != collectedRangesMax || at != 0 {
		t.Errorf("got %d ranges and the offset %d, want %d and 0", n, at, collectedRangesMax)
	}
}

func TestWithExplicitCommitsOnlyAnAckStoresNothing(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 2, 10)
		g := b.group(GroupExplicitCommitsOnly(), GroupConsumerOptions(ConsumerPollRecords(1)))
		g.AckBatch(b.poll(g, 0))
		b.must(g.Commit(within(b)))
		g.AckBatch(b.poll(g, 1))
		b.wantCommitted(1)
		g.commitSkipped(b.Context(), &PartitionError{Topic: "t", Next: 2})
		b.must(g.Close(within(b)))
		b.wantCommitted(1)
	})
}
