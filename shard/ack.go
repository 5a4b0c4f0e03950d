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
	port.Ack // Answered after a timeout, but the ack keeps its queue position and memory

	previous, next *ack
	deadline       int64 // monotonic; set only if a response is due

	// These fields are for the AckTrace.
	storedAt int64
	held     bool
	traced   bool // a client still waits for the batch

	acks       uint8
	nextOffset core.Offset // offset after the batch
	bytes      int64       // 0 for a duplicate
}

// ackQueue is in ascending order of nextOffset.
type ackQueue struct {
	first, last *ack
	unstored    *ack // the first ack that markStored has not reached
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
	if a.next == q.unstored {
		q.unstored = a
	} else if a.next != nil && a.next.storedAt != 0 {
		a.storedAt = a.Appended
	}
	q.count++
}

// markStored notes the time in the acks whose batches this node has newly stored.
func (q *ackQueue) markStored(next core.Offset, now int64) {
	for ; q.unstored != nil && q.unstored.nextOffset <= next; q.unstored = q.unstored.next {
		q.unstored.storedAt = now
	}
}

func (q *ackQueue) remove(a *ack) {
	if q.unstored == a {
		q.unstored = a.next
	}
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
	counts     *Counts    // shared by the shard
	traces     *ackTraces // shared by the shard
	acks       ackQueue
	ackTimeout ackTimeout // shared by all acks
}

var ackPool = port.NewPool[ack]()

// wait queues a batch's ack until the batch is durable enough or the request times out.
func (p *acker) wait(r *mail.Request, b *port.Batch) {
	a := ackPool.Get(p.Shard)
	a.Init(r, b, p.Shard.Now)
	a.acks, a.nextOffset = r.Acks, b.Next()
	a.traced, a.held = r.Acks != acksNone && r.Received != 0, !p.traces.receiving
	p.traces.appendedAt = p.Shard.Now
	if !b.Duplicate {
		a.bytes = b.Bytes
	}
	if b.Source == port.FromTransaction { // the ack only accounts for the batch's memory
		a.acks, a.Responded = acksNone, true
	}
	p.acks.add(a)
	p.addPendingBytes(a.bytes)
	if a.acks != acksNone {
		a.deadline = p.Shard.Deadline(r)
		p.ackTimeout.schedule(a.deadline)
	}
}

// addPendingBytes adds to the bytes of unacknowledged batches. A negative value releases them.
func (p *acker) addPendingBytes(bytes int64) {
	p.PendingBytes += bytes
	p.Shard.Memory.Pending += bytes
}

// releaseAcks responds to the produces that have reached the topic's durability level.
func (p *acker) releaseAcks() {
	level := p.Topic.Config.Durability
	reached := p.Replica.CommittedOffset(level)
	for a := p.acks.first; a != nil && a.nextOffset <= reached; a = p.acks.first {
		if a.acks != acksNone && !a.Responded {
			p.Acknowledge(&a.Ack, level)
		}
		p.traces.finish(p.Partition, a, false)
		p.releaseAck(a)
	}
	if p.acks.unstored != nil {
		p.acks.markStored(p.Replica.StoredOffset(level), p.Shard.Now)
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

// Acknowledge tells a producer that its batch has reached a durability level.
func (p *acker) Acknowledge(a *port.Ack, level core.Durability) {
	m := p.Shard
	p.counts.stage(level).record(m.Now - a.Appended)
	if a.Received != 0 {
		p.counts.Total.record(m.Now - a.Received)
	}
	response := &m.Response // already zero; filled in place
	response.Kind, response.Durability, response.Duplicate = mail.ResponseProduce, level, a.Duplicate
	response.Conn, response.ID, response.Received = a.Conn, a.ID, a.Received
	response.Partition, response.LeaderEpoch = p.ID, p.LeaderEpoch()
	response.Offset, response.Timestamp = a.Base, a.AppendTime
	response.LogStartOffset, response.HighWatermark, response.LogEndOffset = p.Replica.LogStartOffset(),
		p.HighWatermark(), p.Replica.LogEndOffset()
	if a.Dropped != nil {
		response.Body = a.Dropped
	} else if a.Mirrored {
		response.Body = mail.Mirrored{}
	}
	m.Send(a.Reactor)
}

// failAcks fails all waiting produces.
func (p *acker) failAcks(err *proto.Error) {
	for a := p.acks.first; a != nil; a = p.acks.first {
		p.FailAck(&a.Ack, err)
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
		case a.acks == acksNone || a.Responded:
		case m.Wheel.Passed(a.deadline):
			w.partition.FailAck(&a.Ack, errTimedOut)
			w.partition.traces.finish(w.partition.Partition, a, true)
		default:
			w.schedule(a.deadline)
		}
	}
}
