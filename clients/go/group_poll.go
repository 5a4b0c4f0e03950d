package pulsemq

import (
	"context"
	"errors"
	"iter"
	"time"
)

// atHand tracks the records delivered to the application, and the application's activity.
type atHand struct {
	handed map[partKey]handedOut // returned, and not yet processed
	left   *leftRecord           // the record at which a loop exited; nil if none
	// Errors for delivered records whose partition was lost before they were committed.
	astray []error

	handling bool                     // Handle or HandleBatches is running
	turns    map[partKey]*handlerTurn // the partitions whose records a handler has
	hung     map[partKey]*handlerTurn // canceled, overdue turns that keep a slot, but no longer their partition
	loop     context.Context          // of the loop that began those turns; done when it starts no more

	polling bool      // a Poll is under way
	asked   time.Time // when that Poll began to wait; zero while a loop continues with buffered records
	wasIdle bool      // an idle Poll has ended since the last handover began
	looping bool      // a loop over Records has a record
	commits int       // commit calls in progress
	heard   time.Time // the application's last activity; a running Poll counts as activity
	stuck   bool      // the member left because the application was inactive
	moved   signal    // fires when the application polls, exits its loop or commits

	returned int       // records of the last Poll
	since    time.Time // when it returned them, or a loop got its record; only the polling goroutine writes this
	size     pollSize
}

// handedOut is the position up to which a partition's records were delivered.
type handedOut struct {
	offset int64
	epoch  int32
}

// leftRecord is the record at which the application exited a loop.
type leftRecord struct {
	taken taken
	at    int // index into the records
}

func newAtHand() atHand {
	return atHand{handed: map[partKey]handedOut{}, turns: map[partKey]*handlerTurn{}, hung: map[partKey]*handlerTurn{},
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

// delivered returns the offset after the records of a partition that the application has now, or 0 if it has none.
func (h *atHand) delivered(key partKey) int64 {
	if turn := h.turns[key]; turn != nil && !turn.void {
		return turn.through.offset
	}
	return h.handed[key].offset
}

// Poll waits for a message, and returns the buffered messages of one partition, in order. It also marks
// the messages from the previous Poll as processed. The first batch has up to 100 messages. Later ones are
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

// Records returns an iterator that polls for messages. A message counts as processed when the next
// iteration starts. If the loop exits by break, return or panic, its current message is redelivered
// unless it is committed with Commit or CommitRecord.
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
			at = -1
			took := g.atHand.since.Sub(began) // as of the start of this record, which saves reading the clock
			if news := g.ask(); news || ctx.Err() != nil || took >= turnTimeMax {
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
	g.mu.Lock()
	g.atHand.asked = time.Now()
	g.mu.Unlock()
	for {
		g.ask()
		if err := g.news(ctx); err != nil {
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
		expired := time.Now().After(g.expires)
		g.mu.Unlock()
		if expired {
			_ = waitFor(ctx, g.events) // until a heartbeat succeeds, or the member rejoins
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

// passGap delivers a gap, so that it counts as processed like the records before it.
func (g *GroupConsumer) passGap(t *taken) {
	g.mu.Lock()
	defer g.mu.Unlock()
	key := t.key()
	if p := g.owned[key]; p != nil && !p.leaving && !g.closed && g.reader.positionOf(key) == t.through {
		p.gapEnd = handedOut{t.through, t.epoch}
		g.atHand.handed[key] = p.gapEnd
	}
}

// ask counts the delivered records as processed, because the application is asking for more. The
// exception is a record at which it exited its loop: unless committed, that record is delivered
// again. ask reports whether there is an error to return or a partition to rewind before the next
// record.
func (g *GroupConsumer) ask() (news bool) {
	g.mu.Lock()
	h := &g.atHand
	left := h.left
	again := false
	if left != nil {
		h.left = nil
		p := g.owned[left.taken.key()]
		if again = p == nil || p.processed <= left.taken.records[left.at].Offset; again {
			delete(h.handed, left.taken.key())
		}
	}
	g.countProcessed()
	clear(h.handed)
	h.astray = nil
	if h.returned > 0 {
		h.size.measured(h.returned, time.Since(h.since), &g.config)
		h.returned = 0
	}
	h.polling, h.looping, h.stuck = true, false, false
	h.moved.fire()
	news = g.closed || g.fatal != nil || g.interruption != nil || len(g.reported) > 0 || g.rewinding
	g.mu.Unlock()
	switch {
	case left == nil:
	case again:
		g.reader.putBackFrom(&left.taken, left.at)
	default:
		g.reader.putBack(&left.taken, left.at+1)
	}
	return news
}

// countProcessed counts everything that was handed out as processed. It is called with the lock
// held.
func (g *GroupConsumer) countProcessed() {
	for key, h := range g.atHand.handed {
		if p := g.owned[key]; p != nil && h.offset > p.processed {
			p.processed, p.epoch = h.offset, h.epoch
		}
	}
}

// hand marks the first n records as delivered, and in a loop the last of them as current. It
// returns false if the records may no longer be delivered.
func (g *GroupConsumer) hand(t *taken, n int, loop bool) bool {
	if !g.reader.handOut(t, n-1, loop) {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	key := t.key()
	p, now := g.owned[key], time.Now()
	if p == nil || p.leaving || g.closed {
		return false
	}
	if now.After(g.expires) { // another member may own the partition
		undelivered := 0
		if loop {
			undelivered = n - 1
		}
		g.reader.putBackFrom(t, undelivered)
		return false
	}
	h := &g.atHand
	h.handed[key] = p.deliver(t, n)
	h.polling, h.looping, h.heard, h.asked = false, loop, now, time.Time{}
	if h.since = now; !loop {
		h.returned = n
	}
	return true
}

// deliver records that the application gets the first n records, and returns the position after them.
func (p *groupPart) deliver(t *taken, n int) handedOut {
	at := handedOut{t.records[n-1].Offset + 1, t.records[n-1].LeaderEpoch}
	p.gapBase = at.offset
	if n == len(t.records) {
		at = handedOut{t.through, t.epoch}
	}
	p.gapEnd = at
	return at
}

// news returns the error to report before any more records. A partition's error is reported once.
func (g *GroupConsumer) news(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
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
	h.wasIdle = h.wasIdle || h.isIdle()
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
	case about.Next < p.processed:
		p.gapBase = -1
		p.processed, p.epoch, p.committed = about.Next, -1, min(p.committed, about.Next)
		p.began, p.acks.acked = min(p.began, about.Next), min(p.acks.acked, about.Next)
	default:
		// A reported gap counts as processed, so the next owner doesn't report it again.
		g.atHand.handed[key] = handedOut{about.Next, -1}
	}
}
