package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// delivery is a received batch. It is acked once none of its entries is waiting.
type delivery struct {
	Delivery
	left int32
}

// wait is an entry that is not durable yet.
type wait struct {
	index    core.Index
	delivery int32
	next     int32 // index of the partition's next wait, plus 1
}

// Received handles a batch from another shard. The caller may reuse its bytes on return.
func (r *Replicator) Received(d Delivery, b *link.Batch) {
	c := r.peer(d.From)
	c.node.lastHeard = r.now
	at := r.deliveries.get()
	// The count of pending entries starts at 1, so that the batch is not acked before this loop has
	// handled all of its entries.
	r.deliveries.items[at] = delivery{d, 1}
	frames := b.Frames
	for i := range b.Entries.Len() {
		e := b.Entries.At(i)
		frame := frames[:e.Bytes]
		frames = frames[e.Bytes:]
		s, known := r.slots[e.Partition]
		if !known {
			r.sendResponse(c, &response{partition: e.Partition, epoch: e.Epoch, flags: responseRetry})
			r.redirect(c, e.Partition)
			continue
		}
		p := &r.partitions[s]
		if e.Bytes == 0 {
			r.handleCommitNotice(s, p, c, &e)
		} else if index := r.receiveEntry(s, p, c, &e, frame); index > 0 {
			r.deliveries.items[at].left++
			r.await(p, index, at)
			r.markDirty(s, p)
		}
		if p.matched >= e.Commit {
			p.lagsSince = 0
			p.restarted = p.restarted && !p.hasCommitOf(&e)
		} else if p.lagsSince == 0 {
			p.lagsSince = max(r.now, 1)
		}
	}
	r.entryDone(at)
}

// receiveEntry appends an entry to its log and returns its index, or 0 if it was rejected.
func (r *Replicator) receiveEntry(s Slot, p *partition, c *peer, e *link.Entry,
	frame []byte) core.Index {
	h, previous := &r.header, Position{e.PreviousTerm, e.PreviousIndex}
	payload, rest, err := parseEntry(h, frame, p.id, previous, e.Epoch)
	if err != nil || len(rest) > 0 {
		r.reject(p, c, e, responseRetry) // corrupted in transit; the leader reads it again
		return 0
	}
	entry := Entry{Epoch: e.Epoch, Leader: c.Node, Prev: previous, At: Position{h.Term, h.Index}}
	if p.diverges(&entry) && p.acceptsLeader(e.Epoch, c.Node) {
		if e.Epoch == p.Promise.Epoch {
			p.divergedAt = h.BaseOffset
			r.replaceDiverged(s, p, c, format.IsUnsynced(h, payload))
		}
		r.sendResponse(c, &response{partition: p.id, epoch: e.Epoch, flags: responseRetry})
		p.rejected, p.rejectedTo = true, c
		return 0
	}
	before := p.Promise
	verdict := p.AcceptEntry(&entry, p.log)
	r.promiseChanged(s, p, before)
	switch verdict {
	case VerdictFenced:
		r.reject(p, c, e, responseFenced)
		return 0
	case VerdictMismatch:
		r.reject(p, c, e, 0)
		return 0
	}
	if p.leaving {
		r.reject(p, c, e, responseRetry)
		return 0
	}
	if e.Flags&entryBacklog != 0 && p.stored != nil {
		p.stored.log.AllowBacklog(h.Index)
	}
	if e.Flags&entrySynced != 0 && !p.synced ||
		p.logCopy != nil && verdict != VerdictDuplicate && !r.acceptsEntries(p.logCopy) ||
		!write(p.log, verdict, h, payload) {
		if h.Kind == format.FrameData && !p.rejected {
			r.reportFull(c, p, h.Index)
		}
		r.reject(p, c, e, responseRetry)
		return 0
	}
	if p.rejected = false; !p.leader.responseDue { // this entry may be from a shard that the leader has left
		p.leader.peer = c
	}
	if verdict != VerdictDuplicate && p.setAsideIn != 0 { // this leader has all that the replica committed
		r.setAside(p, 0)
	}
	p.MarkMatched(h.Index)
	if p.ClearSuspect() {
		p.log.ClearSuspect()
	}
	p.Commit(e.Epoch, c.Node, e.Commit)
	return h.Index
}

// write appends an entry, replaces the log's tail with it, or skips it as a duplicate, depending on
// the verdict. It returns false if the log has no room.
func write(log Log, verdict Verdict, h *format.FrameHeader, payload []byte) bool {
	if verdict == VerdictReplace && !log.Truncate(h.Index) {
		return false
	}
	return verdict == VerdictDuplicate || log.AppendReplicated(h, payload)
}

// handleCommitNotice handles an entry header that comes without an entry. The leader uses such a
// header to send its commit index and log end.
func (r *Replicator) handleCommitNotice(s Slot, p *partition, c *peer, e *link.Entry) {
	end := Position{e.PreviousTerm, e.PreviousIndex}
	p.SetCatchUpTarget(e.Epoch, end.Index)
	p.Match(e.Epoch, c.Node, end, p.log)
	if p.ClearSuspect() {
		p.log.ClearSuspect()
	}
	p.Commit(e.Epoch, c.Node, e.Commit)
	r.markDirty(s, p)
}

// reject tells a leader why an entry was rejected. Later entries that were already in flight get no
// response of their own, unless they come from another shard because the leader has moved.
func (r *Replicator) reject(p *partition, c *peer, e *link.Entry, flags uint8) {
	if flags&responseFenced != 0 {
		r.reportPosition(c, p, flags)
		return
	}
	if !p.rejected || p.rejectedTo != c || e.Flags&entryFirst != 0 {
		r.reportPosition(c, p, flags)
	}
	p.rejected, p.rejectedTo = true, c
}

// await makes a delivery wait until an entry is durable.
func (r *Replicator) await(p *partition, index core.Index, delivery int32) {
	i := r.waits.get()
	r.waits.items[i] = wait{index: index, delivery: delivery}
	if p.lastWait == 0 {
		p.firstWait = i + 1
	} else {
		r.waits.items[p.lastWait-1].next = i + 1
	}
	p.lastWait = i + 1
}

// acknowledge ends the waits for entries that are now durable.
func (r *Replicator) acknowledge(p *partition) {
	if p.firstWait == 0 {
		return
	}
	_, index := p.Ack(p.log)
	for p.firstWait != 0 && r.waits.items[p.firstWait-1].index <= index {
		r.endWait(p)
	}
}

// dropWaits stops waiting for a partition's received entries to become durable. It is called when
// the log has lost its tail or has a new leader. The sender gets a rejection before the acks for
// those batches, so that it does not count the entries as stored.
func (r *Replicator) dropWaits(p *partition) {
	var notified *peer
	for p.firstWait != 0 {
		d := r.waits.items[p.firstWait-1].delivery
		if c := r.peer(r.deliveries.items[d].From); c != notified {
			r.reportPosition(c, p, responseRetry)
			notified = c
		}
		r.endWait(p)
	}
}

func (r *Replicator) endWait(p *partition) {
	i := p.firstWait - 1
	w := r.waits.items[i]
	if p.firstWait = w.next; w.next == 0 {
		p.lastWait = 0
	}
	r.waits.put(i)
	r.entryDone(w.delivery)
}

// entryDone counts one entry of a delivery as durable or rejected, and queues the ack after the
// last.
func (r *Replicator) entryDone(at int32) {
	d := &r.deliveries.items[at]
	if d.left--; d.left > 0 {
		return
	}
	c := r.peer(d.From)
	c.acks = append(c.acks, d.Delivery)
	r.queueFlush(c)
	r.deliveries.put(at)
}
