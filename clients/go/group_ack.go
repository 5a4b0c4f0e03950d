package pulsemq

import (
	"fmt"
	"math"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
)

// This file tracks a GroupConsumer's open messages: those that the application has received and not finished.

// openTimesMax is the number of distinct delivery times in a poll interval. Messages that share a time share a range, which
// bounds the memory of a manual loop that doesn't ack.
const openTimesMax = 1000

// Ack finishes a message from Records or Poll. The group commits each partition up to its first message that is not
// acked, so acks may come in any order and from any goroutine. Ack does no I/O and never waits.
//
// Ack does nothing if the message was already acked. It also does nothing after the partition has been revoked, rewound or
// repositioned, unless the message has since been delivered again.
func (g *GroupConsumer) Ack(record *Record) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ack(record, 1)
}

// AckBatch is like [GroupConsumer.Ack] for each of the messages. They may come from several partitions.
func (g *GroupConsumer) AckBatch(records []Record) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(records) > 0 {
		first, n := &records[0], 1
		for n < len(records) && records[n].Offset == first.Offset+int64(n) &&
			records[n].LeaderEpoch == first.LeaderEpoch && records[n].Partition == first.Partition && records[n].Topic == first.Topic {
			n++
		}
		g.ack(first, int64(n))
		records = records[n:]
	}
}

// ack finishes n adjacent messages of one leader epoch. The caller must hold the lock.
func (g *GroupConsumer) ack(first *Record, n int64) {
	p := g.partOf(first)
	if p == nil {
		return
	}
	base, next := first.Offset, first.Offset+n
	if p.truncated {
		next = min(p.open.firstOfOtherEpoch(base, next, first.LeaderEpoch), p.collected.firstOfOtherEpoch(base, next, first.LeaderEpoch))
	}
	if g.finish(p, base, next); !p.collected.isEmpty() {
		p.collected.remove(base, next)
	}
}

// partOf returns a message's partition, or nil if the member doesn't own it. The caller must hold the lock.
func (g *GroupConsumer) partOf(r *Record) *groupPart {
	if p := g.atHand.last.part; p != nil && p.key.number == r.Partition && p.key.topic == r.Topic {
		return p
	}
	return g.owned[partKey{r.Topic, r.Partition}]
}

// finish closes the open messages in [base, next) of a partition, which may be nil. A partition that awaits a rewind has
// already given them back. The caller must hold the lock.
func (g *GroupConsumer) finish(p *groupPart, base, next int64) {
	if p != nil && !p.acks.rewind && p.open.remove(base, next) {
		p.progressed = true
		p.advance()
		g.atHand.moved.fire()
	}
}

// isBusy reports whether the application is expected to finish some of the partition's messages.
func (p *groupPart) isBusy() bool { return !p.open.isEmpty() && !p.acks.rewind }

// firstOpen returns the position of the first open message, or the read position if no message before it is open.
func (p *groupPart) firstOpen() handedOut {
	if p.open.isEmpty() || p.sought && p.read.offset < p.open.first() {
		return p.read
	}
	return handedOut{p.open.first(), p.open.ranges[0].before}
}

// advance moves the processed offset to the first message that is open, or that only an open transaction has acked.
func (p *groupPart) advance() {
	at := p.firstOpen()
	if held := &p.acks.held; held.hasBelow(at.offset) {
		at = handedOut{held.first(), held.ranges[0].before}
	}
	if at.offset > p.processed {
		p.processed, p.epoch = at.offset, at.epoch
	}
}

// deliver opens the records from index from to index to, and moves the read position past them.
func (p *groupPart) deliver(t *taken, from, to int, since time.Duration) {
	for records := t.records[from:to]; len(records) > 0; {
		first, n := &records[0], 1
		for n < len(records) && records[n].Offset == first.Offset+int64(n) && records[n].LeaderEpoch == first.LeaderEpoch {
			n++
		}
		r := openRange{base: first.Offset, next: first.Offset + int64(n), before: -1, epoch: first.LeaderEpoch, since: since, moves: p.moves}
		if p.read.offset == r.base {
			r.before = p.read.epoch
		}
		if p.open.hasFrom(r.base) { // a seek went back before calls that wait for their sends
			p.open.remove(r.base, r.next)
		}
		p.open.add(r)
		p.read, p.delivered, records = handedOut{r.next, r.epoch}, r.next, records[n:]
	}
	if to == len(t.records) {
		p.read = handedOut{t.through, t.epoch}
	}
}

// deliverNext is a faster deliver for a handler's record that continues the last open range, as it does while earlier calls wait for
// their sends. It does nothing and returns false for any other record.
func (p *groupPart) deliverNext(r *Record) bool {
	if p.open.isEmpty() {
		return false
	}
	last := &p.open.ranges[len(p.open.ranges)-1]
	if last.next != r.Offset || last.epoch != r.LeaderEpoch || last.moves != p.moves {
		return false
	}
	last.next++
	p.read, p.delivered = handedOut{last.next, last.epoch}, last.next
	return true
}

// moveTo forgets the open messages in [base, next) without finishing them, because reading continues at another position.
func (p *groupPart) moveTo(at handedOut, base, next int64) {
	if o := p.acks.open; o != nil && o.unfinished == nil && p.open.hasBelow(o.offset) {
		o.unfinished = errSkippedByTransaction(p)
	}
	p.open.remove(base, next)
	p.acks.held.remove(at.offset, math.MaxInt64)
	p.read, p.delivered = at, min(p.delivered, at.offset)
	p.moves++
}

// giveBack rewinds a partition to its first open message, if it has one. The caller must hold the lock.
func (g *GroupConsumer) giveBack(p *groupPart) {
	if !p.open.isEmpty() {
		g.rewindTo(p, p.firstOpen())
	}
}

// giveAllBack rewinds all partitions that have open messages. The caller must hold the lock.
func (g *GroupConsumer) giveAllBack() {
	for _, p := range g.owned {
		g.giveBack(p)
	}
}

// rewindTo fetches a partition's messages again, because the application may have changed those that it got. The caller
// must hold the lock.
func (g *GroupConsumer) rewindTo(p *groupPart, at handedOut) {
	p.moveTo(at, 0, math.MaxInt64)
	g.reader.rewind(p.key, at.offset)
	g.atHand.moved.fire()
}

// firstBusy returns the partition whose open messages are the oldest, or nil. The caller must hold the lock.
func (g *GroupConsumer) firstBusy() (oldest *groupPart) {
	for _, p := range g.owned {
		if p.isBusy() && (oldest == nil || p.open.ranges[0].since < oldest.open.ranges[0].since) {
			oldest = p
		}
	}
	return oldest
}

// failUnacked gives all open messages back, and returns the error for the first one of p. The caller must hold the lock.
func (g *GroupConsumer) failUnacked(p *groupPart, when string) error {
	defer g.giveAllBack()
	g.slowDown()
	advice := adviceGroup
	if !g.config.isManual() {
		advice += adviceManual
	}
	return errUnacked(p.key, p.open.first(), when, advice)
}

// failOverdue returns an error if a message has been open for the poll interval. The caller must hold the lock.
func (g *GroupConsumer) failOverdue(now time.Time) error {
	h := &g.atHand
	if !h.isDue(now) {
		return nil
	}
	h.due = 0
	p := g.firstBusy()
	if p == nil {
		return nil
	}
	if h.due = p.open.ranges[0].since + g.config.maxPoll; !h.isDue(now) {
		return nil
	}
	return g.failUnacked(p, fmt.Sprintf("within %v (GroupMaxPollInterval)", g.config.maxPoll))
}

// isDue reports whether a message may have been open for the poll interval.
func (h *atHand) isDue(now time.Time) bool { return h.due > 0 && now.Sub(h.born) >= h.due }

// stamp returns the delivery time for messages that may stay open across reads. The caller must hold the lock.
func (g *GroupConsumer) stamp(now time.Time) time.Duration {
	if !g.config.isManual() {
		return 0
	}
	h := &g.atHand
	grain := g.config.maxPoll / openTimesMax
	since := now.Sub(h.born).Truncate(grain) + grain
	if h.due == 0 {
		h.due = since + g.config.maxPoll
	}
	return since
}

// These are the fixes that an ErrUnfinished suggests.
const (
	adviceGroup         = "Add group.Ack(record) or group.AckBatch(records) after you process or skip it, or use group.Handle"
	adviceManual        = ". To ack later, as with goroutines, set GroupAutoCommit(0)"
	adviceTransaction   = "Add tx.AckRecord(group, record) for each message"
	adviceHandlerFailed = "Handle returns the cause"
	adviceWorker        = "Add job.Ack() after your work, or use worker.Handle"
)

// errUnacked returns an ErrUnfinished for a message.
func errUnacked(key partKey, offset int64, when, advice string) error {
	return conn.Reword(fmt.Sprintf("pulsemq: %s/%d offset %d was not acked %s, and will be redelivered. %s",
		key.topic, key.number, offset, when, advice), ErrUnfinished)
}
