package pulsemq

import (
	"context"
	"slices"
	"time"
)

// turnTimeMax is how long a handler loop or a Records loop stays with one partition before the others get their turns.
const turnTimeMax = time.Second

// handlerTurn reserves a partition for the handler calls that process one poll's records. The reader returns nothing else
// from the partition until the turn ends. The group's lock guards the fields that change.
type handlerTurn struct {
	taken  taken
	part   *groupPart      // nil if the member had already lost the partition
	ctx    context.Context // of the handler
	cancel context.CancelCauseFunc

	began   time.Time
	since   time.Time   // when the current call began
	current callRecords // zero between calls
	// void is set by a cancellation. The current call's success then doesn't count.
	void   bool
	warned bool // that it is its partition's second hung call
}

// callRecords locates the records of a handler call.
type callRecords struct {
	part       *groupPart
	base, next int64
	moves      int // the partition's count when the call began
}

func (g *GroupConsumer) beginTurn(ctx context.Context, t taken) *handlerTurn {
	now := time.Now()
	turn := &handlerTurn{taken: t, began: now, since: now}
	turn.ctx, turn.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	g.mu.Lock()
	defer g.mu.Unlock()
	turn.part = g.owned[t.key()]
	g.atHand.turns[t.key()] = turn
	g.atHand.polling, g.atHand.loop = false, ctx
	g.reader.reserve(&t)
	return turn
}

// endTurn frees the partition, and sizes the next poll from the time that the handled records took.
func (g *GroupConsumer) endTurn(turn *handlerTurn, batches bool, handled int, took time.Duration) {
	turn.cancel(nil)
	g.mu.Lock()
	defer g.mu.Unlock()
	h := &g.atHand
	if key := turn.taken.key(); h.hung[key] == turn {
		delete(h.hung, key)
		g.detachHungTurns()
		h.moved.fire()
		return
	}
	switch {
	case handled == 0:
	case batches:
		h.size.measured(handled, took, &g.config)
	default:
		h.size.fitTurn(handled, took)
	}
	h.moved.fire()
	g.freePartition(turn.taken.key(), took)
}

// freePartition lets a partition have its next turn. The caller must hold the lock.
func (g *GroupConsumer) freePartition(key partKey, took time.Duration) {
	delete(g.atHand.turns, key)
	if g.rewinding {
		g.event() // the rewind has waited for this turn
	}
	g.reader.release(key, took)
}

// detachHungTurns frees the partitions of canceled calls that have outlasted the poll interval. A partition's second such
// call keeps it, so that a message that always hangs can't take all slots. The caller must hold the lock.
func (g *GroupConsumer) detachHungTurns() {
	h := &g.atHand
	for key, turn := range h.turns {
		switch {
		case turn.ctx.Err() == nil, time.Since(turn.since) <= g.config.maxPoll:
		case h.hung[key] == nil:
			h.hung[key] = turn
			g.freePartition(key, 0)
		case !turn.warned:
			turn.warned = true
			go g.client.config.warn("two calls of a partition are hung; this consumer won't read it until one returns",
				"group", g.group, "topic", key.topic, "partition", key.number)
		}
	}
}

// nextCall ends the turn's current call, which has succeeded, if from is not 0. It then begins the call for the n records at
// index from, and reports whether it did. Doing both at once saves a lock for each message.
func (g *GroupConsumer) nextCall(turn *handlerTurn, pending *callSends, from, n int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if from > 0 {
		g.endCall(turn, pending)
	}
	return n > 0 && g.beginCall(turn, from, n)
}

// beginCall marks n of a turn's records as delivered, starting at index from. It returns false if they may no longer be
// delivered, or if the turn has used up its time. The caller must hold the lock.
func (g *GroupConsumer) beginCall(turn *handlerTurn, from, n int) bool {
	t, p := &turn.taken, turn.part
	took := time.Since(turn.began) // reads one clock, where time.Now reads two
	now := turn.began.Add(took)
	switch {
	case p == nil, turn.void, p.leaving, p.acks.rewind && p.acks.open == nil, g.closed, g.fatal != nil, g.seeks > 0, now.After(g.expires):
		return false
	case from > 0 && took >= turnTimeMax, !g.reader.handOutRange(t, from+n):
		return false
	}
	if from+n == len(t.records) || n > 1 || !p.deliverNext(&t.records[from]) {
		p.deliver(t, from, from+n, 0)
	}
	turn.since, turn.current = now, callRecords{p, t.records[from].Offset, p.delivered, p.moves}
	return true
}

// endCall finishes the records of a call that has succeeded, or keeps them open if it has pending sends. The caller must
// hold the lock.
func (g *GroupConsumer) endCall(turn *handlerTurn, pending *callSends) {
	c := turn.current
	turn.current = callRecords{}
	if turn.void {
		c.next = c.base
	}
	if pending == nil {
		g.finishCall(c)
		return
	}
	pending.records, pending.ticket = c, g.atHand.waiting.add()
	c.part.waiting++
}

// runningCall returns the records of the partition's running handler call. Their part is nil if there is none. The caller
// must hold the lock.
func (g *GroupConsumer) runningCall(p *groupPart) callRecords {
	if turn := g.atHand.turns[p.key]; turn != nil && turn.current.part == p && turn.current.moves == p.moves {
		return turn.current
	}
	return callRecords{}
}

// finishCall finishes a call's records, except those that have been discarded or delivered again. The caller must hold the lock.
func (g *GroupConsumer) finishCall(c callRecords) {
	p := c.part
	if p.moves == c.moves {
		g.finishHandled(p, c.base, c.next)
		return
	}
	for r, ok := p.open.findDelivered(c.base, c.next, c.moves); ok; r, ok = p.open.findDelivered(r.next, c.next, c.moves) {
		g.finishHandled(p, r.base, r.next)
	}
}

// finishHandled finishes records whose handler has succeeded. The caller must hold the lock.
func (g *GroupConsumer) finishHandled(p *groupPart, base, next int64) {
	if g.config.isManual() && !p.acks.rewind {
		p.collect(base, next)
	}
	g.finish(p, base, next)
}

// giveCallBack rewinds the partition of a failed call. If earlier calls still wait for their sends, the end of the loop
// does that.
func (g *GroupConsumer) giveCallBack(c callRecords) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := c.part; p.waiting == 0 && g.owned[p.key] == p {
		g.giveBack(p)
	}
}

// abort cancels a handler whose result can no longer count.
func (turn *handlerTurn) abort(cause error) {
	turn.void = true
	turn.cancel(cause)
}

// abortTurns cancels the handlers of partitions that are moving to another member. The caller must hold the lock.
func (g *GroupConsumer) abortTurns(keys []partKey) {
	for _, key := range keys {
		if turn := g.atHand.turns[key]; turn != nil {
			turn.abort(g.astray(key))
		}
	}
}

// hasOverdueCall reports whether a handler has run for longer than the poll interval. A canceled handler doesn't count
// while the loop can start others.
func (h *atHand) hasOverdueCall(config *groupConfig) bool {
	overdue, canceled := len(h.hung) > 0, len(h.hung)
	for _, turn := range h.turns {
		late := time.Since(turn.since) > config.maxPoll
		if turn.ctx.Err() != nil {
			canceled++
		} else if late {
			return true
		}
		overdue = overdue || late
	}
	return overdue && (canceled >= config.concurrency || h.loop.Err() != nil)
}

// reserve keeps polls from returning a partition's records, which are still prefetched. It lasts until release, even
// if the partition is unassigned and assigned again.
func (k *Consumer) reserve(t *taken) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reserved[t.key()] = true
}

// release ends a partition's turn, which has lasted for took, and its reservation if it has one.
func (k *Consumer) release(key partKey, took time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.reserved, key)
	if p := k.parts[key]; p != nil {
		p.list()
		if p.handledFor += took; p.handledFor >= turnTimeMax {
			p.yield()
		}
	}
	k.some.fire() // the consumer may have reached its end
}

// yield lets all other ready partitions go first, even if their records are newer.
func (p *part) yield() {
	k := p.consumer
	p.handledFor = 0
	if i := slices.Index(k.ready, p); i >= 0 {
		k.ready = append(slices.Delete(k.ready, i, i+1), p)
	}
}

// handOutRange marks the first n records as returned, unless the partition has been repositioned or paused.
func (k *Consumer) handOutRange(t *taken, n int) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if t.part.generation != t.generation || t.part.paused {
		return false
	}
	t.part.returned(t, n)
	return true
}
