package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/push"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// grant is one delivery: records are claimed, read, their count is written, and they are pushed.
//
// Invariant: it is in exactly one of: the store (reading), queue.grants or a frame that waits, the
// reactor.
type grant struct {
	push.Delivery
	Share   *leaseShare
	level   *level
	span    window.Span
	batches *mail.Batches
	leased  mail.Leased
	slices  [][]byte // used again
	batched int      // records in the batches that are sent, leased or not
}

// reserve begins a delivery of claimed records to the share.
func (s *leaseShare) reserve(v *level, span window.Span) *grant {
	g := grants.Take(s.queue.partition.Shard)
	g.Share, g.level, g.span = s, v, span
	s.last += span.Last
	s.served = true
	s.subscription.Reserve(&g.Delivery, s.queue.partition.Partition,
		push.Wanted{Offset: core.Offset(span.Base), Bytes: s.bytesMax,
			Records: int(span.Next-span.Base) + v.expiredRun}, int64(span.Records), g)
	if v.scanner != nil {
		g.Read.BytesMax = min(g.Read.BytesMax, v.scanner.readBytes(span))
	}
	return g
}

// ReadDone takes what the store found.
func (g *grant) ReadDone(r *segment.Read) {
	s, q, p := g.Share, g.Share.queue, g.Share.queue.partition
	switch {
	case p.Gone || g.level.gone || s.Ended:
		g.drop()
		q.enqueue() // others may wait for what this one had claimed
		return
	case r.Err != nil:
		g.Failed(p.ReadError(r))
		return
	case r.Next > p.HighWatermark():
		// the durability was raised meanwhile: what has not reached it waits
		g.drop()
		q.enqueue()
		return
	}
	p.Spent(r.Bytes)
	g.level.passExpired(g.span, r)
	g.take(r)
	if back := g.span.Records - int(g.leased.Records); back > 0 {
		g.level.window.Unclaim(g.span.Tag, int64(r.Next), g.span.Next)
		g.level.unclaimed(back)
		s.subscription.Credit += int64(back)
		s.subscription.Resume()
		q.enqueue()
	}
	if g.leased.Records == 0 {
		if int64(r.Next) <= g.span.Base {
			q.stall() // nothing was found, and the next look would find the same
		}
		r.Release()
		g.Returned(g.Held)
		q.enqueue()
		return
	}
	m := q.shard()
	s.subscription.Found(&g.Delivery, int64(r.Bytes))
	g.batches = m.Pack(r, g)
	if q.config().Attempts == core.QueueAttemptsRelaxed {
		g.stored(false)
		return
	}
	q.grants = append(q.grants, g)
	q.list()
}

// take goes through the batches: what is claimed is leased, what is in none of them is settled by
// the way, and batches without a leased record are left out.
func (g *grant) take(r *segment.Read) {
	out, bytes := g.slices[:0], 0
	at := g.span.Base
	for _, slice := range r.Slices {
		keep := -1
		for rest := slice; len(rest) > 0; {
			batch, after, err := proto.NextBatch(rest)
			core.Assert(err == nil, "a log read must return whole batches")
			begin := len(slice) - len(rest)
			base, next := batch.BaseOffset(), batch.NextOffset()
			g.skip(at, base)
			if g.lease(max(at, base), next) {
				if keep < 0 {
					keep = begin
				}
				g.batched += int(batch.Count())
			} else if keep >= 0 {
				out = append(out, slice[keep:begin])
				bytes += begin - keep
				keep = -1
			}
			at, rest = max(at, next), after
		}
		if keep >= 0 {
			out = append(out, slice[keep:])
			bytes += len(slice) - keep
		}
	}
	g.skip(at, int64(r.Next))
	if len(out) > core.AnswerSlicesMax {
		// more pieces than one write takes: what lies between goes along
		g.slices = out
		return
	}
	r.Slices, g.slices = out, r.Slices
	r.Bytes = bytes
}

// skip settles claimed records that are in no batch.
func (g *grant) skip(from, to int64) {
	for from < to {
		base, end, _ := g.level.window.Claimed(g.span.Tag, from, min(to, g.span.Next))
		if base >= end {
			return
		}
		g.level.window.Close(g.span.Tag, base, end)
		g.level.add(window.Op{Kind: window.Settle, Base: base, Next: end})
		from = end
	}
}

// lease notes the claimed records of a batch, and says whether there are any.
func (g *grant) lease(from, to int64) (any bool) {
	q, ranges := g.Share.queue, g.leased.Ranges
	relaxed, most := q.config().Attempts == core.QueueAttemptsRelaxed, q.attemptsMax()
	for {
		base, end, attempts := g.level.window.Claimed(g.span.Tag, from, min(to, g.span.Next))
		if base >= end {
			g.leased.Ranges = ranges
			return any
		}
		any = true
		attempts = min(attempts, window.AttemptsMax-1) + 1
		g.leased.Records += uint32(end - base)
		if n := len(ranges); n > 0 && ranges[n-1].NextOffset == base &&
			ranges[n-1].Attempt == uint32(attempts) {
			ranges[n-1].NextOffset = end
		} else {
			ranges = append(ranges, proto.LeasedRange{BaseOffset: base, NextOffset: end,
				Attempt: uint32(attempts), Last: most > 0 && attempts >= most})
		}
		op := window.Op{Kind: window.Lease, Base: base, Next: end, Attempts: attempts}
		if relaxed {
			g.level.window.Apply(&op, 0)
		} else {
			g.level.add(op)
		}
		from = end
	}
}

// push hands the records over: their count is stored.
func (g *grant) push() {
	g.unlast()
	s, q, l, p := g.Share, g.Share.queue, g.Share.subscription, g.Share.queue.partition
	m := q.shard()
	timeout := s.timeout
	if timeout == 0 {
		timeout = int64(q.config().AckTimeout)
	}
	deadline := m.Now + timeout
	for _, r := range g.leased.Ranges {
		n := group.QueueCounts{Delivered: uint64(g.level.window.Grant(g.span.Tag, r.BaseOffset,
			r.NextOffset,
			s.holder, deadline))}
		if r.Attempt > 1 {
			n.Redelivered = n.Delivered
		}
		q.count(n)
	}
	s.until = max(s.until, deadline)
	q.arm()
	records := int64(g.leased.Records)
	p.Stats.MessagesOut += records
	p.Stats.BytesOut += int64(g.batches.Bytes)
	m.Stats.MessagesOut += records
	m.Stats.BytesOut += int64(g.batches.Bytes)
	g.leased.Topic, g.leased.Number, g.leased.TimeoutMillis = p.Topic.ID, p.Number,
		uint32(timeout/1e6)
	more := l.Credit == 0 && !l.announced && q.claimable()
	l.announced = l.announced || more
	a := l.AnswerOf(mail.AnswerLeased, p.Partition, core.Offset(g.level.window.High()), g.batches)
	a.More, a.Body = more, &g.leased
	l.Send()
	if q.permits != nil {
		q.enqueue() // it may have been backed up
	}
}

// unlast says that the records are leased, or given back: the window counts them from here on.
func (g *grant) unlast() {
	g.Share.last -= g.span.Last
	g.span.Last = 0
}

// stored goes on when the count is stored.
func (g *grant) stored(stale bool) {
	if stale || g.Share.Ended || !g.cut() {
		g.end(stale)
	}
}

// cut has a worker make the batches smaller, when that is worth it; the delivery goes on after it.
func (g *grant) cut() bool {
	if g.batches.Bytes < cutBytesMin || g.batched < 2*int(g.leased.Records) {
		return false
	}
	// when it is busy, they go as they are
	return g.Share.queue.shard().Ports.Workers.Submit(&cut{batches: g.batches,
		leases: g.leased.Ranges, done: g})
}

// cutDone goes on with what is left of the batches.
func (g *grant) cutDone() {
	q := g.Share.queue
	g.Share.subscription.Found(&g.Delivery, int64(g.batches.Bytes))
	g.end(g.level.gone || q.partition.Gone || q.shard().Stopping)
}

// end hands the records over. A member that has gone meanwhile has seen nothing, so it counts back.
func (g *grant) end(stale bool) {
	if !stale && !g.Share.Ended {
		g.push()
		return
	}
	if !stale {
		for _, r := range g.leased.Ranges {
			for from := r.BaseOffset; ; {
				base, end, attempts := g.level.window.Claimed(g.span.Tag, from, r.NextOffset)
				if base >= end {
					break
				}
				g.level.window.Close(g.span.Tag, base, end)
				g.level.add(window.Op{Kind: window.Retry, Base: base, Next: end,
					Attempts: attempts - 1})
				from = end
			}
		}
	}
	g.lost()
}

// lost gives everything back: nothing was pushed.
func (g *grant) lost() {
	q, l := g.Share.queue, g.Share.subscription
	g.level.window.Unclaim(g.span.Tag, g.span.Base, g.span.Next)
	l.Credit += int64(g.leased.Records)
	batches := g.batches
	g.batches = nil
	q.shard().Unpack(batches)
	g.Returned(g.Held)
	q.enqueue()
}

// drop gives everything back before anything was found.
func (g *grant) drop() {
	g.Read.Release()
	g.level.window.Unclaim(g.span.Tag, g.span.Base, g.span.Next)
	g.level.unclaimed(g.span.Records)
	g.Share.subscription.Credit += int64(g.span.Records)
	g.Returned(g.Held)
}

// Failed ends the records that the log cannot give any more, or tells the member.
func (g *grant) Failed(err *proto.Error) {
	s, q := g.Share, g.Share.queue
	if d := err.Damage; err.Code == proto.CodeCorruptRecord && d != nil {
		for from := max(g.span.Base, d.BaseOffset); ; {
			base, end, _ := g.level.window.Claimed(g.span.Tag, from, min(g.span.Next, d.NextOffset))
			if base >= end {
				break
			}
			g.level.window.Close(g.span.Tag, base, end)
			g.level.add(window.Op{Kind: window.MarkDead, Base: base, Next: end,
				Reason: window.Damaged})
			from = end
		}
		g.drop()
		q.enqueue()
		return
	}
	g.drop()
	switch err.Code {
	case proto.CodeOverloaded, proto.CodeOffsetOutOfRange:
		q.stall() // the disk is busy, or the log was trimmed: what is gone is settled first
	default:
		s.fail(err)
	}
}

// Returned goes on when a push has left for its socket.
func (g *grant) Returned(bytes int64) {
	l := g.Share.subscription
	g.unlast()
	g.release()
	l.Delivered(bytes)
}

var grants = port.NewPool[grant]()

// release lets the next delivery use this one.
func (g *grant) release() {
	shard := g.Share.queue.partition.Shard
	clear(g.slices)
	g.Reset()
	*g = grant{Delivery: g.Delivery, slices: g.slices[:0],
		leased: mail.Leased{Ranges: g.leased.Ranges[:0]}}
	grants.Put(shard, g)
}
