package pulsemq

import (
	"context"
	"slices"
)

// waitingCalls counts the handler calls that have returned, and wait for their sends. The group's lock guards it.
type waitingCalls struct {
	count    int
	tickets  uint64         // the number of calls that have ever waited
	barriers []*callBarrier // one for each commit that is waiting
}

// callBarrier counts the waiting calls up to a ticket. A commit that waited for later calls too might never start.
type callBarrier struct {
	last uint64
	left int
}

// add counts a call, and returns its ticket.
func (w *waitingCalls) add() uint64 {
	w.count++
	w.tickets++
	return w.tickets
}

func (w *waitingCalls) remove(ticket uint64) {
	w.count--
	for _, b := range w.barriers {
		if ticket <= b.last {
			b.left--
		}
	}
}

// awaitReturnedCalls waits for the sends of the handler calls that have returned so far. The caller must hold the lock.
func (g *GroupConsumer) awaitReturnedCalls(ctx context.Context) error {
	w := &g.atHand.waiting
	if w.count == 0 || inSendCallback() {
		return nil
	}
	barrier := &callBarrier{w.tickets, w.count}
	w.barriers = append(w.barriers, barrier)
	ended := g.atHand.moved.waitWhile(ctx, &g.mu, func() bool { return barrier.left > 0 })
	w.barriers = slices.DeleteFunc(w.barriers, func(b *callBarrier) bool { return b == barrier })
	if !ended {
		return ctx.Err()
	}
	return nil
}

// inSendCallback reports whether the caller is a send's callback. It can't wait for handler calls, because they wait for it.
func inSendCallback() bool { return calledFrom("(*sendCallbacks).run") }

// awaitEarlierCalls waits for the sends of the handler calls before an offset. Their messages are still open, but the
// application has done its part. The caller must hold the lock.
func (g *GroupConsumer) awaitEarlierCalls(ctx context.Context, p *groupPart, offset int64) error {
	if !g.atHand.moved.waitWhile(ctx, &g.mu, func() bool { return p.waiting > 0 && p.open.hasBelow(offset) }) {
		return ctx.Err()
	}
	return nil
}
