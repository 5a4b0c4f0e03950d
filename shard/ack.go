package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// acksNone is the value of acks in PRODUCE that asks for no answer.
const acksNone = uint8(proto.AcksNone)

// ack is a produce that waits until its batch has reached the topic's
// durability. One without an answer waits too: it holds memory, and a batch that
// is lost later is still reported.
type ack struct {
	previous, next *ack
	deadline       int64 // monotonic; of one that is to be answered

	conn      mail.ConnRef
	id        uint64
	reactor   uint8
	acks      uint8
	duplicate bool
	answered  bool // timed out; it stays for its place and its memory

	base       core.Offset
	nextOffset core.Offset // after the batch
	appendTime int64       // milliseconds; -1 when records keep their own
	bytes      int64       // 0 for a duplicate
	received   int64
	appended   int64 // monotonic

	dropped *proto.DroppedRecords // nil when all records were stored
}

func (a *ack) drop(duplicates []proto.DuplicateRecord) {
	if len(duplicates) > 0 {
		a.dropped = &proto.DroppedRecords{Duplicates: duplicates}
	}
}

// ackQueue is in ascending order of nextOffset.
type ackQueue struct {
	first, last *ack
	count       int
}

// add puts a into its place: behind the last one that does not lie after it.
// Only a duplicate ever has to look further than the end.
func (q *ackQueue) add(a *ack) {
	after := q.last
	for after != nil && after.nextOffset > a.nextOffset {
		after = after.previous
	}
	a.previous = after
	if after == nil {
		a.next, q.first = q.first, a
	} else {
		a.next, after.next = after.next, a
	}
	if a.next == nil {
		q.last = a
	} else {
		a.next.previous = a
	}
	q.count++
}

func (q *ackQueue) remove(a *ack) {
	if a.previous == nil {
		q.first = a.next
	} else {
		a.previous.next = a.next
	}
	if a.next == nil {
		q.last = a.previous
	} else {
		a.next.previous = a.previous
	}
	a.previous, a.next = nil, nil
	q.count--
}

// acker answers the produces of one partition.
//
// Invariant: acks are in ascending order of their next offsets.
type acker struct {
	*port.Partition
	written
	counts     *Counts // of the shard
	acks       ackQueue
	ackTimeout ackTimeout // with the acks
}

// written is how much has been written to a partition.
type written struct {
	pendingBytes  int64 // of batches not yet acked
	appendedBytes int64 // since the start; what waiting fetches count from
}

var ackPool = port.NewPool[ack]()

// newAck makes the ack of a request; wait adds it to the partition's queue.
func (p *acker) newAck(r *mail.Request) *ack {
	a := ackPool.Take(p.Shard)
	a.conn, a.id, a.reactor, a.acks = r.Conn, r.ID, r.Reactor, r.Acks
	a.received, a.appended, a.appendTime = r.Received, p.Shard.Now, -1
	return a
}

// wait queues the ack until its durability is reached or its time has passed.
func (p *acker) wait(a *ack, r *mail.Request) {
	p.acks.add(a)
	p.holdBytes(a.bytes)
	if a.acks != acksNone {
		a.deadline = p.Shard.Deadline(r)
		p.ackTimeout.schedule(a.deadline)
	}
}

// holdBytes counts batches that are not yet acked; fewer than 0 are so no more.
func (p *acker) holdBytes(bytes int64) {
	p.pendingBytes += bytes
	p.Shard.Memory.Pending += bytes
}

// releaseAcks answers what has reached the topic's durability.
func (p *acker) releaseAcks() {
	level := p.Topic.Config.Durability
	reached := p.Replica.CommittedOffset(level)
	for a := p.acks.first; a != nil && a.nextOffset <= reached; a = p.acks.first {
		if a.acks != acksNone && !a.answered {
			p.counts.stage(level).record(p.Shard.Now - a.appended)
			p.answerProduce(a, level)
		}
		p.releaseAck(a)
	}
}

func (p *acker) releaseAck(a *ack) {
	p.acks.remove(a)
	p.holdBytes(-a.bytes)
	if p.acks.count == 0 {
		p.Shard.Wheel.Disarm(&p.ackTimeout.timer)
	}
	*a = ack{}
	ackPool.Put(p.Shard, a)
}

func (p *acker) answerProduce(a *ack, level core.Durability) {
	m := p.Shard
	if a.received != 0 {
		p.counts.Total.record(m.Now - a.received)
	}
	answer := &m.Answer // zero, and filled in where it lies
	answer.Kind, answer.Durability, answer.Duplicate = mail.AnswerProduce, level, a.duplicate
	answer.Conn, answer.ID, answer.Received = a.conn, a.id, a.received
	answer.Partition, answer.LeaderEpoch = p.ID, p.LeaderEpoch()
	answer.Offset, answer.Timestamp = a.base, a.appendTime
	answer.LogStartOffset, answer.HighWatermark, answer.LogEndOffset = p.Replica.LogStartOffset(),
		p.HighWatermark(), p.Replica.LogEndOffset()
	if a.dropped != nil {
		answer.Body = a.dropped
	}
	m.Send(a.reactor)
}

// failAcks answers every ack behind an offset with an error; -1 is all of them.
func (p *acker) failAcks(from core.Offset, err *proto.Error) {
	for a := p.acks.first; a != nil; {
		next := a.next
		if a.nextOffset > from {
			if !a.answered {
				p.Shard.RefuseAt(a.reactor, a.conn, a.id, p.ID, a.received, err)
			}
			p.releaseAck(a)
		}
		a = next
	}
}

// ackTimeout is the time that the produces of a partition are waited for. They have
// one timer together: it is for the one whose time passes first, and nearly all are
// answered long before.
//
// Invariant: while an ack is to be answered the timer is armed, for no later than its deadline.
type ackTimeout struct {
	timer     port.Timer
	at        int64 // what the timer is armed for
	partition *acker
}

// schedule has the timer end no later than a deadline.
func (w *ackTimeout) schedule(deadline int64) {
	if !w.timer.Armed || deadline < w.at {
		w.at = deadline
		w.partition.Shard.Wheel.Arm(&w.timer, w, deadline)
	}
}

// Expire answers the produces whose time has passed. What was asked for may still
// happen, so the acks keep their places.
func (w *ackTimeout) Expire() {
	m := w.partition.Shard
	for a := w.partition.acks.first; a != nil; a = a.next {
		switch {
		case a.acks == acksNone || a.answered:
		case m.Wheel.Passed(a.deadline):
			a.answered = true
			m.RefuseAt(a.reactor, a.conn, a.id, w.partition.ID, a.received, errTimedOut)
		default:
			w.schedule(a.deadline)
		}
	}
}
