package client

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Producer produces to one partition. An idempotent writer retries unacknowledged batches in order on
// the current leader. Other writers send each batch once.
type Producer struct {
	*Client
	history    *History
	Idempotent bool
	Silent     bool // it asks for no acknowledgments
	window     int
	ValueBytes int // of each batch's only record; 0 for batches of any size
	Stopped    bool

	id       *proto.InitProducerResponse
	sequence int32

	waiting []*Batch // not acknowledged, in order
	flying  int      // requests in flight
	on      *Conn    // their connection
	broken  bool     // one failed: resend all after the last response
}

func (c *Cluster) NewProducer(h *History) *Producer {
	w := &Producer{Client: c.NewClient("producer"), history: h, Idempotent: !c.Chance(4),
		window: 1 + c.Random.IntN(5)}
	c.Producers = append(c.Producers, w)
	c.Every(world.Pick(c.World, c.Paces...), func() bool {
		for w.send() && c.Chance(2) {
		}
		return !w.done()
	})
	return w
}

func (w *Producer) done() bool {
	return w.history.Topic.Deleted || w.Stopped || w.Calm && len(w.waiting) == 0
}

// send sends one batch, if it may.
func (w *Producer) send() bool {
	h := w.history
	if w.flying == 0 {
		w.on, w.broken = w.LeaderOf(h), false
	}
	if w.on == nil || w.broken || w.Stopped {
		return false
	}
	if w.Idempotent && w.id == nil {
		w.askForID()
		return false
	}
	if w.flying == len(w.waiting) {
		if w.Calm || w.Paused || w.flying == w.window || w.Healed && h.AckedFrom > w.WriteAfter {
			return false
		}
		w.waiting = append(w.waiting, w.next())
	}
	b, p := w.waiting[w.flying], w.on
	if !p.HasRoom(len(b.Data) + 64) {
		return false
	}
	b.sends, b.Wire = b.sends+1, p.Wire
	m := &proto.ProduceRequest{TopicID: h.Topic.ID, Partition: h.Number, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: b.Data}
	if w.Silent {
		m.Acks = proto.AcksNone
		p.Notify(m)
		w.drop(b)
		return true
	}
	w.flying++
	p.Request(m, func(m proto.Message, e *proto.Error) {
		w.flying--
		if r, ok := m.(*proto.ProduceResponse); ok {
			h.note("acked", p, r.BaseOffset, b.Number)
			w.acked(b, r)
		} else {
			w.failedWith(b, e)
		}
	})
	return true
}

func (w *Producer) askForID() {
	w.flying, w.broken = 1, true
	w.on.Request(&proto.InitProducerRequest{}, func(m proto.Message, e *proto.Error) {
		w.flying, w.sequence = 0, 0
		if w.id, _ = m.(*proto.InitProducerResponse); w.id != nil {
			w.TookProducerID(w.id.ProducerID)
		} else {
			w.HandleError(w.history, "who asks for a producer id", e)
		}
	})
}

func (w *Producer) next() *Batch {
	var b *Batch
	if w.ValueBytes > 0 {
		b = w.NewSizedBatch(w.history, 1, w.ValueBytes)
	} else {
		b = w.NewBatch(w.history)
	}
	if w.Idempotent {
		if w.sequence == 0 {
			w.allowEviction()
		}
		w.evictable[w.id.ProducerID].CreatedAt[w.sequence] = b.CreatedAt
		b.Producer, b.Sequence = w.id.ProducerID, w.sequence
		b.Data.SetProducer(b.Producer, w.id.ProducerEpoch, b.Sequence)
		w.sequence = proto.SequenceAdd(w.sequence, int32(b.Span))
	}

	return b
}

func (w *Producer) drop(b *Batch) {
	w.waiting = slices.DeleteFunc(w.waiting, func(other *Batch) bool { return other == b })
}

func (w *Producer) acked(b *Batch, r *proto.ProduceResponse) {
	h := w.history
	if w.Count(CountAcks); h.Ledger != nil {
		h.Ledger.acked(b, r)
	}
	h.AckedFrom = max(h.AckedFrom, b.CreatedAt)
	if r.Duplicate && !b.Doubted {
		h.Fail("aborted read: %v is a duplicate at %d, and was never said to be stored", b,
			r.BaseOffset)
	}
	if h.Topic.Level != proto.DurabilityNone {
		h.Position(b, r.BaseOffset)
	}
	if b.Doubted = true; !w.Idempotent || len(w.waiting) > 0 && w.waiting[0] == b {
		w.drop(b)
	} else {
		w.broken = true // it stays within the partition's deduplication window
	}
}

func (w *Producer) failedWith(b *Batch, e *proto.Error) {
	h, first := w.history, !w.broken && len(w.waiting) > 0 && w.waiting[0] == b
	if w.Idempotent {
		w.evictable[b.Producer].failed = true
	}
	w.broken, b.Doubted = true, b.Doubted || !NothingStored(e)
	if e != nil && e.Code == proto.CodeStorageFull {
		h.RejectedAt = w.Clock.Elapsed
	}
	if !w.Idempotent {
		w.drop(b)
		if b.Rejected = !b.Doubted; b.Rejected && b.Base >= 0 {
			h.Fail("aborted read: %v is at %d, and its producer is told %v", b, b.Base, e)
		}
	}
	switch {
	case e != nil && e.Code == proto.CodeInvalidTimestamp && (w.Plan.ClockJumps || w.Plan.ClockWrong):
		w.waiting, w.id = nil, nil // the batches in flight may be stored or not
	case e == nil || e.Code != proto.CodeOutOfOrderSequence && e.Code != proto.CodeUnknownProducer:
		w.HandleError(h, "a producer", e)
	case !first:
	case e.Code == proto.CodeUnknownProducer && w.Idempotent && w.evictable[b.Producer].Evictions > 0:
		w.waiting, w.id = nil, nil
	case h.Strict() && h.Topic.Level != proto.DurabilityNone:
		h.Fail("%v is refused by %v although every batch before it was acknowledged: %v", b,
			w.on.Node, e)
	default:
		w.waiting, w.id = nil, nil
	}
}

// NothingStored reports whether clients treat an error as a guarantee that the batch was not
// stored.
func NothingStored(e *proto.Error) bool {
	return e != nil && slices.Contains([]proto.Code{proto.CodeNotLeader,
		proto.CodeFencedLeaderEpoch, proto.CodeInvalidTimestamp,
		proto.CodeOverloaded, proto.CodeStorageFull, proto.CodeOutOfOrderSequence}, e.Code)
}

// Outgoing is a batch and its acknowledgment callback.
type Outgoing struct {
	Batch proto.Batch
	Acked func(*proto.ProduceResponse)
}

// SendInTurn adds a producer that sends batches one at a time, retrying each until it is
// acknowledged. next returns nil while no batch is ready.
func (c *Cluster) SendInTurn(h *History, next func() *Outgoing) {
	w := &Producer{Client: c.NewClient("producer"), history: h}
	var out *Outgoing
	onResponse := func(m proto.Message, e *proto.Error) {
		w.flying = 0
		if r, ok := m.(*proto.ProduceResponse); ok {
			out.Acked(r)
			w.sequence, out = w.sequence+int32(out.Batch.Count()), nil
		} else {
			w.HandleError(h, "a producer", e)
		}
	}
	c.Every(100e6, func() bool {
		if out == nil {
			if out = next(); out == nil {
				return true
			}
		}
		switch w.on = w.LeaderOf(h); {
		case w.on == nil || w.flying > 0:
		case w.id == nil:
			w.askForID()
		case w.on.HasRoom(len(out.Batch) + 64):
			w.flying = 1
			out.Batch.SetProducer(w.id.ProducerID, w.id.ProducerEpoch, w.sequence)
			w.on.Request(&proto.ProduceRequest{TopicID: h.Topic.ID, Partition: h.Number,
				LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: out.Batch}, onResponse)
		}
		return true
	})
}
