package queue

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/push"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// grant is one delivery to a worker. Its records are reserved in the window and read from the log.
// Their attempt counts are then stored, and finally the records are pushed to the worker.
//
// Invariant: a grant is in exactly one place: the store (being read), queue.pending.grants, a pending
// frame, or the reactor.
type grant struct {
	push.Delivery
	consumer *consumer
	level    *level
	span     window.Span
	batches  *mail.Batches
	leased   mail.Leased
	slices   [][]byte // reused buffer
	batched  int      // records in the batches that are sent, leased or not
}

// reserve begins a delivery of claimed records to the consumer.
func (s *consumer) reserve(v *level, span window.Span) *grant {
	g := grants.Get(s.queue.partition.Shard)
	g.consumer, g.level, g.span = s, v, span
	s.finalAttempts += span.FinalAttempts
	s.served = true
	s.subscription.Reserve(&g.Delivery, s.queue.partition.Partition,
		push.ReadRange{Offset: core.Offset(span.Base), Bytes: s.bytesMax,
			Records: int(span.Next-span.Base) + v.expiredRun}, int64(span.Records), g)
	g.Read.Limit = s.queue.readLimit()
	if v.scanner != nil {
		g.Read.BytesMax = min(g.Read.BytesMax, v.scanner.readBytes(span))
	}
	return g
}

// ReadDone leases the records that the store has read.
func (g *grant) ReadDone(r *segment.Read) {
	s, q, p := g.consumer, g.consumer.queue, g.consumer.queue.partition
	switch {
	case p.Retired || g.level.removed || s.gone():
		g.drop()
		q.enqueue() // other workers may be waiting for the released records
		return
	case port.DownloadOf(r.Err) != nil:
		g.awaitDownload(port.DownloadOf(r.Err))
		return
	case errors.Is(r.Err, segment.ErrReadFailed):
		err := p.ReadError(r)
		g.drop()
		q.awaitDisk(err)
		return
	case r.Err != nil:
		p.GiveUpCorrupt(r)
		g.Failed(p.ReadError(r))
		return
	case r.Next > q.readLimit():
		// A setting, such as the topic's durability, changed during the read. Records that are not
		// durable enough yet must wait.
		g.drop()
		q.enqueue()
		return
	}
	p.ChargeRead(r.Bytes)
	if r.Bytes > 0 && !q.shard().AdmitResult(s.subscription.Client, r, g.Reserved) {
		g.drop()
		q.enqueue()
		return
	}
	g.level.skipExpired(g.span, r)
	g.leaseBatches(r)
	if back := g.span.Records - int(g.leased.Records); back > 0 {
		g.level.window.Unclaim(g.span.Tag, int64(r.Next), g.span.Next)
		g.level.refund(back)
		s.subscription.Credit += int64(back)
		s.subscription.Resume()
		q.enqueue()
	}
	if g.leased.Records == 0 {
		if int64(r.Next) <= g.span.Base {
			q.stall() // nothing was found, and an immediate retry would fail too
		}
		r.Release()
		g.Returned(g.Reserved)
		q.enqueue()
		return
	}
	m := q.shard()
	s.subscription.AdjustReservation(&g.Delivery, port.Pinned(r.Slabs, r.Bytes))
	g.batches = m.Pack(r, g)
	if q.config().Attempts == core.QueueAttemptsRelaxed {
		g.stored(false)
		return
	}
	q.pending.grants = append(q.pending.grants, g)
	p.leasedEarly = p.leasedEarly || g.span.Next > int64(p.StableOffset())
	q.markDirty()
}

// leaseBatches walks the batches. It leases the claimed records, settles claimed offsets that are
// in no batch, and drops batches without a leased record.
func (g *grant) leaseBatches(r *segment.Read) {
	out, bytes := g.slices[:0], 0
	at := g.span.Base
	for _, slice := range r.Slices {
		keep := -1
		for rest := slice; len(rest) > 0; {
			batch, after, err := proto.NextBatch(rest)
			core.Assert(err == nil, "a log read must return whole batches")
			begin := len(slice) - len(rest)
			base, next := batch.BaseOffset(), batch.NextOffset()
			if batch.Count() == 0 { // a gap, such as an aborted transaction
				base = next
			}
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
	if len(out) > core.ResponseSlicesMax {
		// Dropping the batches without leased records would leave too many slices for one socket
		// write, so send everything that was read.
		g.slices = out
		return
	}
	r.Slices, g.slices = out, r.Slices
	r.Bytes = bytes
}

// skip settles the offsets that were reserved for this delivery but are in none of the batches
// read.
func (g *grant) skip(from, to int64) {
	g.closeClaimed(from, to, func(base, end int64, _ uint16) {
		g.level.add(window.Op{Kind: window.Settle, Base: base, Next: end})
	})
}

// closeClaimed keeps the claimed records in [from, to) from being delivered. It calls addOp for each run with
// the same attempt count, and addOp must queue the op that decides what happens to the run.
func (g *grant) closeClaimed(from, to int64, addOp func(base, end int64, attempts uint16)) {
	for from < to {
		base, end, attempts := g.level.window.Claimed(g.span.Tag, from, min(to, g.span.Next))
		if base >= end {
			return
		}
		g.level.window.Close(g.span.Tag, base, end)
		addOp(base, end, attempts)
		from = end
	}
}

// lease counts an attempt for a batch's claimed records, and reports whether there are any.
func (g *grant) lease(from, to int64) (any bool) {
	q, ranges := g.consumer.queue, g.leased.Ranges
	relaxed, attemptsMax := q.config().Attempts == core.QueueAttemptsRelaxed, q.attemptsMax()
	for {
		base, end, attempts := g.level.window.Claimed(g.span.Tag, from, min(to, g.span.Next))
		if base >= end {
			g.leased.Ranges = ranges
			return any
		}
		any = true
		attempts = min(attempts, window.AttemptsMax-1) + 1
		last, end := g.level.window.LastAttempt(attempts, attemptsMax, base, end)
		g.leased.Records += uint32(end - base)
		if n := len(ranges); n > 0 && ranges[n-1].NextOffset == base &&
			ranges[n-1].Attempt == uint32(attempts) && ranges[n-1].Last == last {
			ranges[n-1].NextOffset = end
		} else {
			ranges = append(ranges, proto.LeasedRange{BaseOffset: base, NextOffset: end,
				Attempt: uint32(attempts), Last: last})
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

// push sends the records to the worker once their attempt counts are stored.
func (g *grant) push() {
	g.clearFinalAttempts()
	s, q, l, p := g.consumer, g.consumer.queue, g.consumer.subscription, g.consumer.queue.partition
	m := q.shard()
	timeout := s.leaseTimeout()
	deadline := m.Now + timeout
	l.transit.pushed(p, g.leased.Ranges[0], g.batches.Bytes, timeout, m.Now)
	for _, r := range g.leased.Ranges {
		n := progress.QueueCounts{Delivered: uint64(g.level.window.Grant(g.span.Tag, r.BaseOffset,
			r.NextOffset,
			s.holder, deadline))}
		if r.Attempt > 1 {
			n.Redelivered = n.Delivered
		}
		q.count(n)
	}
	s.leaseDeadline = max(s.leaseDeadline, deadline)
	q.arm()
	records := int64(g.leased.Records)
	p.Stats.MessagesOut += records
	p.Stats.BytesOut += int64(g.batches.Bytes)
	m.Stats.MessagesOut += records
	m.Stats.BytesOut += int64(g.batches.Bytes)
	p.CountWork(port.OperationWork + records*port.JobWork + int64(g.batches.Bytes))
	g.leased.Topic, g.leased.Number, g.leased.TimeoutMillis = p.Topic.ID, p.Number,
		uint32(timeout/1e6)
	more := l.Credit == 0 && !l.announced && q.claimable()
	l.announced = l.announced || more
	a := l.ResponseOf(mail.ResponseLeased, p.Partition, core.Offset(g.level.window.High()), g.batches)
	a.More, a.Body = more, &g.leased
	l.Send()
	if q.permits != nil {
		q.enqueue() // the group may have been backed up
	}
}

// clearFinalAttempts subtracts this delivery's records from consumer.finalAttempts, which counts
// only records that are reserved but not leased yet. They have now been leased or released, so the
// window keeps track of them.
func (g *grant) clearFinalAttempts() {
	g.consumer.finalAttempts -= g.span.FinalAttempts
	g.span.FinalAttempts = 0
}

// stored continues the delivery once the attempt counts are stored.
func (g *grant) stored(stale bool) {
	if stale || g.consumer.gone() || !g.startFilter() {
		g.end(stale)
	}
}

// startFilter submits a background job to filter the batches if that is worthwhile, and reports
// whether it did. The delivery then continues in batchFilter.Done.
func (g *grant) startFilter() bool {
	if g.batches.Bytes < filterBytesMin || g.batched < 2*int(g.leased.Records) {
		return false
	}
	// If the worker pool is busy, the batches are sent unfiltered.
	return g.consumer.queue.shard().Ports.Workers.Submit(&batchFilter{grant: g})
}

// end pushes the records. If the worker has left, it never saw them, so the attempt is undone.
func (g *grant) end(stale bool) {
	if !stale && !g.consumer.gone() {
		g.push()
		return
	}
	if !stale {
		for _, r := range g.leased.Ranges {
			g.closeClaimed(r.BaseOffset, r.NextOffset, func(base, end int64, attempts uint16) {
				g.level.add(window.Op{Kind: window.Retry, Base: base, Next: end,
					Attempts: attempts - 1})
			})
		}
	}
	g.abort()
}

// abort releases the claim, credit and batches of a delivery that was never pushed.
func (g *grant) abort() {
	q, l := g.consumer.queue, g.consumer.subscription
	g.level.window.Unclaim(g.span.Tag, g.span.Base, g.span.Next)
	l.Credit += int64(g.leased.Records)
	batches := g.batches
	g.batches = nil
	q.shard().Unpack(batches)
	g.Returned(g.Reserved)
	q.enqueue()
}

// drop releases the claim and credit of a delivery before any record was leased.
func (g *grant) drop() {
	g.Read.Release()
	g.level.window.Unclaim(g.span.Tag, g.span.Base, g.span.Next)
	g.level.refund(g.span.Records)
	g.consumer.subscription.Credit += int64(g.span.Records)
	g.Returned(g.Reserved)
}

// Failed handles a read error. It marks corrupt records dead, retries transient errors, and reports
// others to the worker.
func (g *grant) Failed(err *proto.Error) {
	s, q := g.consumer, g.consumer.queue
	if d := err.Damage; err.Code == proto.CodeCorruptRecord && d != nil {
		g.closeClaimed(max(g.span.Base, d.BaseOffset), d.NextOffset, func(base, end int64, _ uint16) {
			g.level.add(window.Op{Kind: window.MarkDead, Base: base, Next: end,
				Reason: window.Corrupt})
		})
		g.drop()
		q.enqueue()
		return
	}
	g.drop()
	switch err.Code {
	case proto.CodeOverloaded, proto.CodeOffsetOutOfRange:
		q.stall() // the disk is busy, or trimmed records must be settled first
	default:
		s.fail(err)
	}
}

// Returned releases the grant once its push has been written to the socket or dropped.
func (g *grant) Returned(bytes int64) {
	l, shard := g.consumer.subscription, g.consumer.queue.partition.Shard
	g.clearFinalAttempts()
	clear(g.slices)
	g.Reset()
	*g = grant{Delivery: g.Delivery, slices: g.slices[:0],
		leased: mail.Leased{Ranges: g.leased.Ranges[:0]}}
	grants.Put(shard, g)
	l.Delivered(bytes)
}

var grants = port.NewPool[grant]()
