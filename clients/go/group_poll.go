package pulsemq

import (
	"context"
	"errors"
	"iter"
	"math"
	"time"
)

// atHand tracks the records delivered to the application, and the application's activity.
type atHand struct {
	last lastRead
	left *leftRecord // the record at which a loop exited; nil if none
	// Errors for delivered records whose partition was lost before they were committed.
	astray []error

	born time.Time     // the start of the clock for delivery times
	due  time.Duration // on that clock, no open message is overdue earlier; 0 if none can be

	backoff readBackoff

	waiting  waitingCalls
	handling bool                     // Handle or HandleBatches is running
	turns    map[partKey]*handlerTurn // the partitions whose records a handler has
	hung     map[partKey]*handlerTurn // canceled, overdue turns that keep a slot, but no longer their partition
	loop     context.Context          // of the loop that began those turns; done when it starts no more

	polling bool      // a Poll is under way
	looping bool      // a loop over Records has a record
	commits int       // commit calls in progress
	heard   time.Time // the application's last activity; a running Poll counts as activity
	stuck   bool      // the member left because the application was inactive
	moved   signal    // fires when the application polls, acks, exits its loop or commits

	returned int       // records of the last Poll
	since    time.Time // when it returned them, or a loop got its record; only the polling goroutine writes this
	size     pollSize
}

// handedOut is the position up to which a partition's records were delivered.
type handedOut struct {
	offset int64
	epoch  int32
}

// lastRead locates the records of the last Poll or loop iteration. Its part is nil if that returned none, or if their
// partition has been revoked.
type lastRead struct {
	part       *groupPart
	base, next int64
}

// leftRecord is the record at which the application exited a loop.
type leftRecord struct {
	taken taken
	at    int // index into the records
}

func newAtHand() atHand {
	return atHand{born: time.Now(), turns: map[partKey]*handlerTurn{}, hung: map[partKey]*handlerTurn{},
		heard: time.Now(), size: pollSize{most: pollRecordsFirst}}
}

// alive records that the application is active.
func (h *atHand) alive() { h.heard = time.Now() }

// isStuck reports whether the application has exceeded the poll interval.
func (h *atHand) isStuck(config *groupConfig) bool {
	if h.handling {
		return h.hasOverdueCall(config)
	}
	return !h.polling && time.Since(h.heard) > config.maxPoll
}

// Poll waits for a message, and returns the buffered messages of one partition, in order. Ack them with
// [GroupConsumer.AckBatch] or [GroupConsumer.Commit] before you poll again. Otherwise the next Poll fails with [ErrUnfinished], and
// they are redelivered. To keep several polls open, see [GroupAutoCommit].
//
// The first batch has up to 100 messages. Later ones are
// sized to finish well within [GroupMaxPollInterval] and, unless [ConsumerPollRecords] is set, [GroupRebalanceTimeout]
// and a shutdown of 25 seconds.
//
// Poll returns the same errors as [Consumer.Poll], as well as failures to join or stay in the group.
// It returns a temporary failure once, and a permanent one from every call.
func (g *GroupConsumer) Poll(ctx context.Context) ([]Record, error) {
	if g.isHandling() {
		return nil, errHandling
	}
	for {
		t, err := g.take(ctx, true)
		if err != nil {
			g.away(false)
			return nil, err
		}
		if g.hand(&t, len(t.records), false) {
			return t.records, nil
		}
	}
}

// Records returns an iterator that polls for messages. Call [GroupConsumer.Ack] for each message before the next
// iteration. Otherwise the loop ends with [ErrUnfinished], and the message is redelivered. If the loop exits by break, return
// or panic before the ack, the message is redelivered without an error.
//
// The iteration ends when the consumer is closed, or after the current message when ctx is done. A
// [PartitionError] or a temporary failure to stay in the group is yielded to the loop, which may continue.
func (g *GroupConsumer) Records(ctx context.Context) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) { g.loop(ctx, yield) }
}

func (g *GroupConsumer) loop(ctx context.Context, yield func(*Record, error) bool) {
	if g.isHandling() {
		yield(nil, errHandling)
		return
	}
	var t taken
	at := -1 // index in t of the loop's current record
	defer func() { g.leave(&t, at) }()
	for {
		var err error
		t, err = g.take(ctx, false)
		switch {
		case g.reader.loopOver(ctx, err):
			return
		case err != nil:
			g.away(true)
			if !yield(nil, err) || !loopContinues(err) {
				return
			}
			continue
		}
		began := time.Now()
		for i := range t.records {
			if !g.hand(&t, i+1, true) {
				break // revoked, or repositioned by a seek
			}
			at = i
			if !yield(&t.records[i], nil) {
				return
			}
			if err := ctx.Err(); err != nil && !g.config.isManual() { // the loop ends as after a break
				if !g.reader.loopOver(ctx, err) {
					yield(nil, err)
				}
				return
			}
			at = -1
			took := g.atHand.since.Sub(began) // as of the start of this record, which saves reading the clock
			if ctx.Err() != nil || took >= turnTimeMax || !g.mayContinue() {
				g.reader.putBack(&t, i+1)
				break // the next iteration ends the loop, reports an error or starts another turn
			}
		}
		g.reader.release(t.key(), time.Since(began))
	}
}

// leave records that a loop has ended, for any reason, and the record at which it exited (-1 for
// none).
func (g *GroupConsumer) leave(t *taken, at int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if at >= 0 {
		g.atHand.left = &leftRecord{*t, at}
	}
	g.atHand.away(false)
}

// take waits for records, or for an error to report.
func (g *GroupConsumer) take(ctx context.Context, paced bool) (taken, error) {
	for {
		if err := g.beginRead(ctx); err != nil {
			return taken{}, err
		}
		if err := g.rewind(ctx); err != nil {
			return taken{}, err
		}
		most := g.reader.config.pollRecords
		g.mu.Lock()
		if paced {
			most = min(most, g.atHand.size.most)
		}
		now := time.Now()
		blocked, backoff := g.seeks > 0 || now.After(g.expires), g.atHand.backoff.remaining(now)
		g.mu.Unlock()
		if backoff > 0 {
			g.awaitEvent(ctx, backoff)
			continue
		}
		if blocked {
			_ = waitFor(ctx, g.events) // until the seek ends, a heartbeat succeeds, or the member rejoins
			continue
		}
		t, err := g.reader.pollTraced(ctx, g.group, most, g.events)
		var about *PartitionError
		switch {
		case errors.Is(err, errWoken):
			continue
		case err == nil && len(t.records) == 0:
			g.passGap(&t)
			continue
		case errors.Is(err, ErrEndOfLog) && !g.hasAll():
			_ = waitFor(ctx, g.events) // an empty result is not the end
			continue
		case errors.As(err, &about) && about.recovery() == recoveryNone:
			g.mu.Lock()
			g.fail(wrapTopic(about.Topic, about.Err))
			g.mu.Unlock()
		case about != nil:
			g.skip(about)
			g.commitSkipped(ctx, about)
		}
		return t, err
	}
}

// passGap moves the read position past a gap, so that a commit passes it once the records before it are finished.
func (g *GroupConsumer) passGap(t *taken) {
	g.mu.Lock()
	defer g.mu.Unlock()
	key := t.key()
	if p := g.owned[key]; p != nil && !p.leaving && !g.closed && g.seeks == 0 && g.reader.positionOf(key) == t.through {
		p.read = handedOut{t.through, t.epoch}
		p.advance()
	}
}

// beginRead records that the application asks for more records. It returns the error to report instead, if there is one.
func (g *GroupConsumer) beginRead(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	h, now := &g.atHand, time.Now()
	if h.returned > 0 {
		h.size.measured(h.returned, now.Sub(h.since), &g.config)
		h.returned = 0
	}
	if g.closed && g.hasUnackedRead() {
		g.giveBack(h.last.part) // so that Drain doesn't wait for it
	}
	if g.closed || g.fatal != nil || ctx.Err() != nil { // not a read, so Commit still covers the last one
		return g.newsLocked(ctx)
	}
	g.putBackLeft()
	unacked, last := g.hasUnackedRead(), h.last.part
	h.ask()
	if unacked {
		return g.failUnacked(last, "before the next read")
	}
	if err := g.failOverdue(now); err != nil {
		return err
	}
	return g.newsLocked(ctx)
}

// mayContinue begins a loop's next read from the records that it has already taken. It returns false if the read must go
// through beginRead, which has an error to return or a partition to rewind.
func (g *GroupConsumer) mayContinue() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.hasUnackedRead() || g.closed || g.fatal != nil || g.interruption != nil || len(g.reported) > 0 || g.rewinding {
		return false
	}
	g.atHand.ask()
	return true
}

// ask records that a read has begun.
func (h *atHand) ask() {
	h.last, h.astray = lastRead{}, nil
	h.polling, h.looping, h.stuck = true, false, false
	h.moved.fire()
}

// hasUnackedRead reports whether the last read has open records that must be acked before the next one. The caller must hold
// the lock.
func (g *GroupConsumer) hasUnackedRead() bool {
	p := g.atHand.last.part
	return p != nil && p.isBusy() && !g.config.isManual()
}

// putBackLeft returns a loop's remaining records to the reader. They include the record at which the loop exited, unless
// that has been acked. The caller must hold the lock.
func (g *GroupConsumer) putBackLeft() {
	left := g.atHand.left
	if left == nil {
		return
	}
	g.atHand.left = nil
	if p := g.owned[left.taken.key()]; p != nil {
		if r, open := p.open.find(left.taken.records[left.at].Offset); open {
			p.open.remove(r.base, r.next)
			p.read, p.delivered = handedOut{r.base, r.before}, r.base
			g.reader.putBackFrom(&left.taken, left.at)
			return
		}
	}
	g.reader.putBack(&left.taken, left.at+1)
}

// hand delivers the first n records, or in a loop only the last of them. It returns false if they may no longer be delivered.
func (g *GroupConsumer) hand(t *taken, n int, loop bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	h, p, now := &g.atHand, g.owned[t.key()], time.Now()
	if p == nil || p.leaving || g.closed {
		return false
	}
	from := 0
	if loop {
		from = n - 1
	}
	if now.After(g.expires) || g.seeks > 0 || h.isDue(now) { // after its session, another member may own the partition
		g.reader.putBack(t, from)
		return false
	}
	if !g.reader.handOut(t, n-1, loop) {
		return false
	}
	p.deliver(t, from, n, g.stamp(now))
	h.last = lastRead{p, t.records[from].Offset, p.delivered}
	h.polling, h.looping, h.heard = false, loop, now
	if h.since = now; !loop {
		h.returned = n
	}
	return true
}

// news returns the error to report before any more records. A partition's error is reported once.
func (g *GroupConsumer) news(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.newsLocked(ctx)
}

func (g *GroupConsumer) newsLocked(ctx context.Context) error {
	switch {
	case g.closed:
		return ErrClosed
	case g.fatal != nil && len(g.reported) == 0:
		return g.fatal
	case ctx.Err() != nil:
		return ctx.Err()
	case len(g.reported) > 0:
		reported := g.reported[0]
		g.reported = g.reported[1:]
		return reported
	case g.interruption != nil:
		err := g.interruption
		g.interruption = nil
		return err
	}
	return nil
}

// hasAll reports whether the member has partitions and is reading all of them.
func (g *GroupConsumer) hasAll() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.settled && len(g.owned) > 0
}

// event wakes a waiting Poll.
func (g *GroupConsumer) event() { wakeUp(g.events) }

func (g *GroupConsumer) away(loop bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.atHand.away(loop)
}

// away records that the application is running its own code, inside or after a loop.
func (h *atHand) away(loop bool) {
	h.polling, h.looping, h.heard = false, loop, time.Now()
	h.moved.fire()
}

// skip moves the processed offset to where the reader resumes. After a log truncation, the records
// processed beyond that point are gone and new records reuse their offsets. Committing the old
// offsets would skip the new records.
func (g *GroupConsumer) skip(about *PartitionError) {
	g.mu.Lock()
	defer g.mu.Unlock()
	key := partKey{about.Topic, about.Partition}
	p := g.owned[key]
	switch {
	case p == nil || about.Stopped:
	case about.Next < max(p.processed, p.read.offset):
		p.open.remove(about.Next, math.MaxInt64)
		p.acks.held.remove(about.Next, math.MaxInt64)
		p.read, p.delivered = handedOut{about.Next, -1}, min(p.delivered, about.Next)
		if about.Next < p.processed {
			p.processed, p.epoch, p.committed = about.Next, -1, min(p.committed, about.Next)
		}
		p.began, p.acks.acked, p.truncated = min(p.began, about.Next), min(p.acks.acked, about.Next), true
		p.collected.remove(about.Next, math.MaxInt64)
		// No earlier handler call may finish a new record, so those whose records remain are repeated.
		if p.moves++; g.atHand.handling {
			g.giveBack(p)
		}
	case g.reader.positionOf(key) == about.Next: // otherwise a rewind or a seek has come in between
		// A reported gap counts as processed, so the next owner doesn't report it again.
		p.read = handedOut{about.Next, -1}
		p.advance()
	}
}
