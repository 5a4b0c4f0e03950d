package main

import "github.com/pulsemq/pulsemq/proto"

// reader reads one partition from its current leader.
type reader struct {
	*client
	history    *history
	start      int64 // the log start offset that it was last reset to
	next       int64
	epoch      int32 // of the last batch
	busy       bool
	anyReplica bool  // it reads from followers too
	replica    *node // if set, it reads only from this node
	atEnd      bool
	tailing    bool // follow has been called
	take       func(proto.Batch)
}

func (c *cluster) newReader(h *history) *reader { return c.newClient("consumer").reader(h) }

func (k *client) reader(h *history) *reader {
	return &reader{client: k, history: h, epoch: -1, take: func(b proto.Batch) { h.shown(b) }}
}

// follow tails the partition with FETCH or SUBSCRIBE until the finale. It must reach the end.
func (r *reader) follow() {
	r.readers, r.tailing = append(r.readers, r), true
	r.anyReplica = r.chance(3)
	read := pick(r.world, r.fetch, r.subscribe)
	r.every(pick[int64](r.world, 20e6, 200e6), func() bool {
		read()
		return !r.history.topic.deleted
	})
}

// source returns the connection to read from and the leader epoch to send.
func (r *reader) source() (*peer, int32) {
	if r.replica != nil {
		return r.to(r.replica), proto.LeaderEpochAnyReplica
	}
	if r.anyReplica {
		return r.anyNode(), proto.LeaderEpochAnyReplica
	}
	return r.leaderOf(r.history), -1
}

func (r *reader) fetch() {
	h := r.history
	if r.busy {
		return
	}
	p, epoch := r.source()
	if p == nil {
		return
	}
	if h.strict() && r.chance(4) {
		r.epoch = -1 // like a consumer after a seek
	}
	r.busy = true
	p.ask(&proto.FetchRequest{TopicID: h.topic.id, Partition: h.number, LeaderEpoch: epoch,
		Offset: r.next, LastEpoch: r.epoch, MinBytes: 1, MaxWaitMs: uint32(r.random.IntN(300)),
		MaxBytes: pick[uint32](r.world, 1000, 512<<10, 512<<10)},
		func(m proto.Message, e *proto.Error) {
			answer, ok := m.(*proto.FetchResponse)
			if r.busy = ok && answer.More; !ok {
				r.refused(p, e)
				return
			}
			r.read(p, answer.Batches, answer.HighWatermark)
			r.atEnd = !answer.More && r.next >= answer.LogEndOffset
		})
}

func (r *reader) subscribe() {
	h := r.history
	if r.busy {
		return
	}
	p, epoch := r.source()
	if p == nil {
		return
	}
	end := func(e *proto.Error) {
		r.refused(p, e)
		p.abandon()
	}
	r.busy, p.gone = true, func() { r.busy, p.gone = false, nil }
	r.pushed = func(_ *peer, _ uint64, m *proto.DeliverPush) {
		if m.Error != nil {
			end(m.Error)
		} else {
			r.read(p, m.Batches, m.HighWatermark)
		}
	}
	p.ask(&proto.SubscribeRequest{CreditBytes: 1 << 30, Add: []proto.SubscribePartition{{
		TopicID: h.topic.id, Partition: h.number, LeaderEpoch: epoch, Offset: r.next,
		LastEpoch: r.epoch}}}, func(m proto.Message, e *proto.Error) {
		if answer, ok := m.(*proto.SubscribeResponse); !ok {
			end(e)
		} else if len(answer.Errors) > 0 {
			end(&answer.Errors[0].Error)
		}
	})
}

func (r *reader) read(p *peer, batches []byte, highWatermark int64) {
	h, from := r.history, r.next
	h.eachBatch(batches, func(b proto.Batch) {
		if !h.skip(r.next, b.BaseOffset()) || b.NextOffset() <= r.next ||
			b.NextOffset() > highWatermark || b.LeaderEpoch() < r.epoch && b.Count() > 0 {
			h.fail("a consumer at %d of epoch %d is given [%d, %d) of epoch %d by %v, whose high watermark is %d",
				r.next, r.epoch, b.BaseOffset(), b.NextOffset(), b.LeaderEpoch(), p.node,
				highWatermark)
		}
		if b.Count() == 0 && r.tiering != nil && !h.skip(max(r.next, b.BaseOffset()), b.NextOffset()) {
			h.fail("lost: %v gives a consumer an empty batch for [%d, %d)", p.node, b.BaseOffset(), b.NextOffset())
		}
		r.take(b)
		r.next, r.epoch = b.NextOffset(), b.LeaderEpoch()
	})
	if r.next > from {
		h.note("read", p, from, r.next)
	}
}

// refused resets the offset after an error, as a client's reset policy would.
func (r *reader) refused(p *peer, e *proto.Error) {
	h := r.history
	switch {
	case e != nil && e.Code == proto.CodeCorruptRecord && (r.plan.diskFaults || r.plan.flips) &&
		h.topic.factor == 1:
		// a failed read of the only replica, or a corrupted marker in it
		h.lastError = e
	case e == nil || e.Offsets == nil && e.Truncation == nil:
		r.missed(h, "a consumer", e)
	case e.Offsets != nil && r.next < e.Offsets.Earliest:
		h.starts(e.Offsets.Earliest)
		if r.transactions != nil && r.tailing && r.start > 0 && r.next == r.start {
			// Retention has passed it twice in a row. With the short segments of a transaction run, that
			// could happen before every poll.
			r.after(1e6, r.fetch)
		}
		r.start, r.next, r.epoch = e.Offsets.Earliest, e.Offsets.Earliest, -1
	case h.strict():
		h.fail("%v sends a consumer back that has read up to %d in epoch %d: %v", p.node, r.next,
			r.epoch, e)
	case e.Truncation != nil:
		r.counts.truncations++
		r.next, r.epoch = e.Truncation.EndOffset, -1
	default:
		r.next, r.epoch = e.Offsets.Latest, -1
	}
}
