package replica

import (
	"cmp"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// catchUpBytesMax limits the catch-up bytes in flight to one node. It is a quarter of a link's
// credit, so that lagging followers do not delay those in sync.
const catchUpBytesMax = 8 << 20

// ReadID identifies the recipient of a log read.
type ReadID struct {
	slot Slot
	from core.Index
	// These fields are set if the read is for a lagging follower.
	followerIndex uint32
	stream        uint32
	session       uint32
	node          *peerNode
	charged       int // bytes charged to the copy rate limit
	// These fields are set if the read is for a new leader that needs the entries before it can
	// lead.
	epoch core.Term
	peer  *peer
}

// startStream starts sending a follower the entries after an index.
func (r *Replicator) startStream(s Slot, p *partition, followerIndex int, after core.Index) {
	f := &p.followers[followerIndex]
	r.becomeProbe(f)
	if f.peer == nil {
		return // the link is down; the follower is asked again on reconnect
	}
	if r.delaysOldEntries(p, f, after) {
		r.retries = append(r.retries, followerID{s, uint32(followerIndex), f.stream})
		return
	}
	f.first, f.next = true, min(after, p.closed.Index)+1
	f.acked, f.stale = f.next-1, false
	if f.next > p.closed.Index {
		f.state = stateReplicate
	} else {
		r.queueCatchUp(s, followerIndex, f)
	}
}

// queueCatchUp queues a follower for a catch-up read.
func (r *Replicator) queueCatchUp(s Slot, followerIndex int, f *follower) {
	if f.state != stateCatchUp {
		f.state = stateCatchUp
		queue := &f.peer.node.catchUpQueue
		if r.partitions[s].isLearner(f) {
			queue = &r.throttled
		}
		queue.Push(followerID{s, uint32(followerIndex), f.stream})
	}
}

// startCatchUpReads starts reads for lagging followers, round-robin.
func (r *Replicator) startCatchUpReads() {
	for _, n := range r.nodes {
		for n.catchUpQueue.Len() > 0 && n.hasCatchUpRoom() {
			id := n.catchUpQueue.Pop()
			p := &r.partitions[id.slot]
			if int(id.followerIndex) >= len(p.followers) ||
				p.followers[id.followerIndex].stream != id.stream {
				continue
			}
			r.readForFollower(id, n, 0)
		}
	}
}

func (n *peerNode) hasCatchUpRoom() bool {
	return !n.paused && n.catchUpBytes+readBytesMax <= catchUpBytesMax
}

// readForFollower reads the next entries that a follower is missing. Copies to learners are rate
// limited. For a learner, the charged argument is the number of bytes already deducted from the
// rate limit's budget, and the read is limited to that size.
func (r *Replicator) readForFollower(id followerID, n *peerNode, charged int) {
	p := &r.partitions[id.slot]
	f := &p.followers[id.followerIndex]
	f.state = stateReading
	n.catchUpBytes += readBytesMax
	p.log.Read(f.next, cmp.Or(charged, readBytesMax), ReadID{slot: id.slot, from: f.next,
		followerIndex: id.followerIndex, stream: id.stream, session: n.session, node: n, charged: charged})
}

// ReadDone delivers the result of a log read: the encoded entries, starting at the requested index.
// The frames argument is empty if the log no longer has that index. It points into slab, and the
// replicator takes over one reference to that slab.
func (r *Replicator) ReadDone(id ReadID, frames []byte, slab *core.Slab) {
	r.refund(id.charged, len(frames))
	p := &r.partitions[id.slot]
	switch {
	case id.peer != nil:
		if p.Promise == (Promise{Epoch: id.epoch, Leader: id.peer.Node}) {
			before := Position{p.log.TermAt(id.from - 1), id.from - 1}
			r.respond(id.peer, messageTail, append(appendLogRange(id.peer.responses.body, logRange{p.id, id.epoch, before}),
				frames...))
		}
	case id.session != id.node.session:
	case int(id.followerIndex) >= len(p.followers) || p.followers[id.followerIndex].stream != id.stream:
		id.node.catchUpBytes -= readBytesMax
	case p.followers[id.followerIndex].next != id.from:
		// While this read was running, an earlier send failed for lack of flow control credit. The
		// follower now needs different entries, so read again.
		id.node.catchUpBytes -= readBytesMax
		r.queueCatchUp(id.slot, int(id.followerIndex), &p.followers[id.followerIndex])
	case len(frames) == 0, id.from > 1 && p.log.TermAt(id.from-1) == 0, // the entries are gone
		id.from == 1 && p.stored != nil && p.stored.log.MayOffload(): // a copy skips what is uploaded
		id.node.catchUpBytes -= readBytesMax
		p.followers[id.followerIndex].state = stateNeedsCopy
		r.offerCopy(id.slot, p, int(id.followerIndex))
		r.ports.Owner.NeedsCopy(id.slot, id.node.id)
	default:
		id.node.catchUpBytes -= readBytesMax
		r.catchUp(id, p, frames, slab)
	}
	if slab != nil {
		slab.Release()
	}
}

// ReadFailed reports that a log read failed temporarily. It is retried after a tick.
func (r *Replicator) ReadFailed(id ReadID) {
	if id.peer != nil || id.session != id.node.session {
		return // a leader that is opening its epoch retries by itself
	}
	id.node.catchUpBytes -= readBytesMax
	if p := &r.partitions[id.slot]; int(id.followerIndex) < len(p.followers) &&
		p.followers[id.followerIndex].stream == id.stream {
		id.node.paused = true
		r.queueCatchUp(id.slot, int(id.followerIndex), &p.followers[id.followerIndex])
	}
}

// catchUp sends a lagging follower the entries that were read for it. If that brings it up to date,
// it receives new entries as they are written again. Small reads are added to the current outgoing
// batch, so that many partitions catch up together.
func (r *Replicator) catchUp(id ReadID, p *partition, frames []byte, slab *core.Slab) {
	f, k := &p.followers[id.followerIndex], &r.scratchBatch
	together := len(frames) < core.DirectWriteBytesMin
	before, at := Position{p.log.TermAt(id.from - 1), id.from - 1}, 0
	for len(k.entries) < link.EntriesMax && at < len(frames) && before.Index < p.closed.Index {
		h, err := format.ParseFrameHeader(frames[at:])
		core.Assert(err == nil, "a log read must return whole log entries")
		bytes := format.FrameHeaderBytes + int(h.Bytes)
		if !together {
			k.entries = append(k.entries, p.entryHeader(f, before, bytes))
			k.sentEntries = append(k.sentEntries, sentEntry{id.slot, id.followerIndex, id.stream, h.Index,
				format.NextOffsetOf(frames[at:])})
		} else if !r.addToBatch(id.slot, p, int(id.followerIndex), before, h.Index,
			frames[at:at+bytes], slab) {
			if at > 0 || id.node.paused {
				break
			}
			// There is credit but no slab to batch in, so send directly from the read buffer.
			together = false
			continue
		}
		f.first, f.next = false, h.Index+1
		before, at = Position{h.Term, h.Index}, at+bytes
	}
	if len(k.entries) > 0 {
		slab.Retain()
		k.slab = slab
		if r.sendBatch(f.peer, k, frames[:at], at) {
			id.node.catchUpBytes += at
		}
	}
	if f.next > p.closed.Index {
		f.state = stateReplicate
	} else {
		r.queueCatchUp(id.slot, int(id.followerIndex), f)
	}
}
