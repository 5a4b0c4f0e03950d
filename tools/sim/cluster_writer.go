package main

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// writer produces to one partition. An idempotent writer retries unacknowledged batches in order on
// the current leader. Other writers send each batch once.
type writer struct {
	*client
	history    *history
	idempotent bool
	window     int
	valueBytes int // of each batch's only record; 0 for batches of any size
	stopped    bool

	id       *proto.InitProducerResponse
	sequence int32

	waiting []*sentBatch // not acknowledged, in order
	flying  int          // requests in flight
	on      *peer        // their connection
	broken  bool         // one failed: resend all after the last response
}

func (c *cluster) newWriter(h *history) *writer {
	w := &writer{client: c.newClient("producer"), history: h, idempotent: !c.chance(4),
		window: 1 + c.random.IntN(5)}
	c.writers = append(c.writers, w)
	pace := pick[int64](c.world, 20e6, 100e6, 100e6, 200e6, 600e6)
	if c.tiering != nil { // its tiny objects make each batch expensive
		pace = max(pace, 100e6)
	}
	c.every(pace, func() bool {
		for w.send() && c.chance(2) {
		}
		return !w.done()
	})
	return w
}

func (w *writer) done() bool {
	return w.history.topic.deleted || w.stopped || w.calm && len(w.waiting) == 0
}

// send sends one batch, if it may.
func (w *writer) send() bool {
	h := w.history
	if w.flying == 0 {
		w.on, w.broken = w.leaderOf(h), false
	}
	if w.on == nil || w.broken || w.stopped {
		return false
	}
	if w.idempotent && w.id == nil {
		w.askForID()
		return false
	}
	if w.flying == len(w.waiting) {
		if w.calm || w.flying == w.window || w.healed && h.ackedFrom > w.writeAfter {
			return false
		}
		w.waiting = append(w.waiting, w.next())
	}
	b, p := w.waiting[w.flying], w.on
	if !p.room(len(b.batch) + 64) {
		return false
	}
	w.flying++
	b.sends, b.wire = b.sends+1, p.wire
	p.ask(&proto.ProduceRequest{TopicID: h.topic.id, Partition: h.number, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: b.batch}, func(m proto.Message, e *proto.Error) {
		w.flying--
		if r, ok := m.(*proto.ProduceResponse); ok {
			h.note("acked", p, r.BaseOffset, b.number)
			w.acked(b, r)
		} else {
			w.failedWith(b, e)
		}
	})
	return true
}

func (w *writer) askForID() {
	w.flying, w.broken = 1, true
	w.on.ask(&proto.InitProducerRequest{}, func(m proto.Message, e *proto.Error) {
		w.flying, w.sequence = 0, 0
		if w.id, _ = m.(*proto.InitProducerResponse); w.id != nil {
			w.tookProducerID(w.id.ProducerID)
		} else {
			w.missed(w.history, "who asks for a producer id", e)
		}
	})
}

func (w *writer) next() *sentBatch {
	b := &sentBatch{history: w.history, base: -1}
	if w.valueBytes > 0 {
		b.attempt = w.forgeSized(nil, 0, 1, w.valueBytes)
	} else {
		b.attempt = w.forge(nil, 0)
	}
	if w.idempotent {
		b.producer, b.sequence = w.id.ProducerID, w.sequence
		b.batch.SetProducer(b.producer, w.id.ProducerEpoch, b.sequence)
		w.sequence = proto.SequenceAdd(w.sequence, int32(b.span))
	}
	w.batches[b.number] = b
	return b
}

func (w *writer) drop(b *sentBatch) {
	w.waiting = slices.DeleteFunc(w.waiting, func(other *sentBatch) bool { return other == b })
}

func (w *writer) acked(b *sentBatch, r *proto.ProduceResponse) {
	h := w.history
	w.counts.acks++
	h.ackedFrom = max(h.ackedFrom, b.made)
	if r.Duplicate && !b.doubted {
		h.fail("aborted read: %v is a duplicate at %d, and was never said to be stored", b,
			r.BaseOffset)
	}
	if h.topic.level != proto.DurabilityNone {
		h.place(b, r.BaseOffset)
	}
	if b.doubted = true; !w.idempotent || len(w.waiting) > 0 && w.waiting[0] == b {
		w.drop(b)
	} else {
		w.broken = true // it stays within the partition's deduplication window
	}
}

func (w *writer) failedWith(b *sentBatch, e *proto.Error) {
	h, first := w.history, !w.broken && len(w.waiting) > 0 && w.waiting[0] == b
	w.broken, b.doubted = true, b.doubted || !nothingStored(e)
	if e != nil && e.Code == proto.CodeStorageFull {
		h.rejectedAt = w.clock.monotonic
	}
	if !w.idempotent {
		w.drop(b)
		if b.refused = !b.doubted; b.refused && b.base >= 0 {
			h.fail("aborted read: %v is at %d, and its producer is told %v", b, b.base, e)
		}
	}
	switch {
	case e == nil || e.Code != proto.CodeOutOfOrderSequence && e.Code != proto.CodeUnknownProducer:
		w.missed(h, "a producer", e)
	case !first:
	case h.strict() && h.topic.level != proto.DurabilityNone:
		h.fail("%v is refused by %v although every batch before it was acknowledged: %v", b,
			w.on.node, e)
	default:
		w.waiting, w.id = nil, nil
	}
}

// nothingStored reports whether clients treat an error as a guarantee that the batch was not
// stored.
func nothingStored(e *proto.Error) bool {
	return e != nil && slices.Contains([]proto.Code{proto.CodeNotLeader,
		proto.CodeFencedLeaderEpoch,
		proto.CodeOverloaded, proto.CodeStorageFull, proto.CodeOutOfOrderSequence}, e.Code)
}

// outgoing is a batch and its acknowledgment callback.
type outgoing struct {
	batch proto.Batch
	acked func(*proto.ProduceResponse)
}

// sendInTurn adds a producer that sends batches one at a time, retrying each until it is
// acknowledged. next returns nil while no batch is ready.
func (c *cluster) sendInTurn(h *history, next func() *outgoing) {
	w := &writer{client: c.newClient("producer"), history: h}
	var out *outgoing
	answered := func(m proto.Message, e *proto.Error) {
		w.flying = 0
		if r, ok := m.(*proto.ProduceResponse); ok {
			out.acked(r)
			w.sequence, out = w.sequence+int32(out.batch.Count()), nil
		} else {
			w.missed(h, "a producer", e)
		}
	}
	c.every(100e6, func() bool {
		if out == nil {
			if out = next(); out == nil {
				return true
			}
		}
		switch w.on = w.leaderOf(h); {
		case w.on == nil || w.flying > 0:
		case w.id == nil:
			w.askForID()
		case w.on.room(len(out.batch) + 64):
			w.flying = 1
			out.batch.SetProducer(w.id.ProducerID, w.id.ProducerEpoch, w.sequence)
			w.on.ask(&proto.ProduceRequest{TopicID: h.topic.id, Partition: h.number,
				LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: out.batch}, answered)
		}
		return true
	})
}
