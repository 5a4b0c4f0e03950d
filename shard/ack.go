package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// acksNone is the acks value of a PRODUCE that wants no response.
const acksNone = uint8(proto.AcksNone)

// ack is a produce request that is waiting for its batch to reach the topic's durability level. A
// request that wants no response waits too, because its batch uses memory and because the loss of
// that batch is still reported.
type ack struct {
	previous, next *ack
	deadline       int64 // monotonic; set only if a response is due

	conn      mail.ConnRef
	id        uint64
	reactor   uint8
	acks      uint8
	duplicate bool
	mirrored  bool
	answered  bool // timed out, but keeps its queue position and memory

	base       core.Offset
	nextOffset core.Offset // offset after the batch
	appendTime int64       // milliseconds; -1 when records keep their own
	bytes      int64       // 0 for a duplicate
	received   int64
	appended   int64 // monotonic

	dropped *proto.DroppedRecords // nil when all records were stored
}

func (a *ack) setDropped(duplicates []proto.DuplicateRecord) {
	if len(duplicates) > 0 {
		a.dropped = &proto.DroppedRecords{Duplicates: duplicates}
	}
}

// ackQueue is in ascending order of nextOffset.
type ackQueue struct {
	first, last *ack
	count       int
}

// add inserts an ack in order of nextOffset, after any with the same value. Only the ack for a
// duplicate batch can belong anywhere but at the end.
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

// acker responds to one partition's produces.
//
// Invariant: acks are in ascending order of their next offsets.
type acker struct {
	*port.Partition
	writeStats
	counts     *Counts // shared by the shard
	acks       ackQueue
	ackTimeout ackTimeout // shared by all acks
}

// writeStats counts the bytes written to a partition.
type writeStats struct {
	pendingBytes  int64 // of batches not yet acked
	appendedBytes int64 // since startup; waiting fetches count from this
}

var ackPool = port.NewPool[ack]()

// newAck creates a request's ack, which wait then adds to the partition's queue.
func (p *acker) newAck(r *mail.Request) *ack {
	a := ackPool.Get(p.Shard)
	a.conn, a.id, a.reactor, a.acks = r.Conn, r.ID, r.Reactor, r.Acks
	a.received, a.appended, a.appendTime = r.Received, p.Shard.Now, -1
	return a
}

// wait queues the ack until its batch is durable enough or it times out.
func (p *acker) wait(a *ack, r *mail.Request) {
	p.acks.add(a)
	p.addPendingBytes(a.bytes)
	if a.acks != acksNone {
		a.deadline = p.Shard.Deadline(r)
		p.ackTimeout.schedule(a.deadline)
	}
}

// addPendingBytes adds to the bytes of unacknowledged batches. A negative value releases them.
func (p *acker) addPendingBytes(bytes int64) {
	p.pendingBytes += bytes
	p.Shard.Memory.Pending += bytes
}

// releaseAcks responds to the produces that have reached the topic's durability level.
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
	p.addPendingBytes(-a.bytes)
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
	answer := &m.Answer // already zero; filled in place
	answer.Kind, answer.Durability, answer.Duplicate = mail.AnswerProduce, level, a.duplicate
	answer.Conn, answer.ID, answer.Received = a.conn, a.id, a.received
	answer.Partition, answer.LeaderEpoch = p.ID, p.LeaderEpoch()
	answer.Offset, answer.Timestamp = a.base, a.appendTime
	answer.LogStartOffset, answer.HighWatermark, answer.LogEndOffset = p.Replica.LogStartOffset(),
		p.HighWatermark(), p.Replica.LogEndOffset()
	if a.dropped != nil {
		answer.Body = a.dropped
	} else if a.mirrored {
		answer.Body = mail.Mirrored{}
	}
	m.Send(a.reactor)
}

// failAcks fails all waiting produces.
func (p *acker) failAcks(err *proto.Error) {
	for a := p.acks.first; a != nil; a = p.acks.first {
		if !a.answered {
			p.Shard.RefuseByID(a.reactor, a.conn, a.id, p.ID, a.received, err)
		}
		p.releaseAck(a)
	}
}

// ackTimeout times out a partition's produces. They share one timer, set for the earliest deadline,
// because nearly all of them finish long before it.
//
// Invariant: while an ack awaits its response, the timer is armed for its deadline or earlier.
type ackTimeout struct {
	timer     port.Timer
	at        int64 // when the timer fires
	partition *acker
}

// schedule makes the timer fire no later than deadline.
func (w *ackTimeout) schedule(deadline int64) {
	if !w.timer.Armed || deadline < w.at {
		w.at = deadline
		w.partition.Shard.Wheel.Arm(&w.timer, w, deadline)
	}
}

// Expire fails the produces that have timed out. Their batches may still become durable, so the
// acks stay in the queue.
func (w *ackTimeout) Expire() {
	m := w.partition.Shard
	for a := w.partition.acks.first; a != nil; a = a.next {
		switch {
		case a.acks == acksNone || a.answered:
		case m.Wheel.Passed(a.deadline):
			a.answered = true
			m.RefuseByID(a.reactor, a.conn, a.id, w.partition.ID, a.received, errTimedOut)
		default:
			w.schedule(a.deadline)
		}
	}
}
