package replica

import (
	"cmp"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// copiedBytesMax limits the catch-up bytes in flight to one node. It is a quarter of a link's
// credit, so that lagging followers do not delay those in sync.
const copiedBytesMax = 8 << 20

// ReadID identifies the recipient of a log read.
type ReadID struct {
	slot Slot
	from core.Index
	// Set for a lagging follower.
	other   uint32
	stream  uint32
	session uint32
	node    *peerNode
	charged int // bytes charged to the copy rate limit
	// Set for a new leader that is opening its epoch.
	epoch core.Term
	to    *contact
}

// stream starts sending a follower the entries after an index.
func (r *Replicator) stream(s Slot, p *partition, other int, behindOf core.Index) {
	f := &p.others[other]
	r.quiet(f)
	if f.to == nil {
		return // the link is down; the follower is asked again on reconnect
	}
	if r.holdsBack(p, f, behindOf) {
		r.later = append(r.later, followerID{s, uint32(other), f.stream})
		return
	}
	f.first, f.next = true, min(behindOf, p.closed.Index)+1
	f.held = f.next - 1
	if f.next > p.closed.Index {
		f.mode = streams
	} else {
		r.fallBehind(s, other, f)
	}
}

// fallBehind queues a follower for a catch-up read.
func (r *Replicator) fallBehind(s Slot, other int, f *follower) {
	if f.mode != behind {
		f.mode = behind
		queue := &f.to.node.behind
		if r.partitions[s].learns(f) {
			queue = &r.throttled
		}
		*queue.push() = followerID{s, uint32(other), f.stream}
	}
}

// readBehind starts reads for lagging followers, round-robin.
func (r *Replicator) readBehind() {
	for _, n := range r.nodes {
		for n.behind.count > 0 && n.takesCopies() {
			id := *n.behind.at(0)
			n.behind.drop(1)
			p := &r.partitions[id.slot]
			if int(id.other) >= len(p.others) || p.others[id.other].stream != id.stream {
				continue
			}
			r.readFor(id, n, 0)
		}
	}
}

func (n *peerNode) takesCopies() bool {
	return !n.paused && n.copied+copyBytesMax <= copiedBytesMax
}

// readFor reads a follower's next missing entries. For a learner it reads the charged amount.
func (r *Replicator) readFor(id followerID, n *peerNode, charged int) {
	p := &r.partitions[id.slot]
	f := &p.others[id.other]
	f.mode = reads
	n.copied += copyBytesMax
	p.log.Read(f.next, cmp.Or(charged, copyBytesMax), ReadID{slot: id.slot, from: f.next,
		other: id.other, stream: id.stream, session: n.session, node: n, charged: charged})
}

// Found delivers the frames of a log read, starting at the requested index. frames is empty if the
// log no longer has that index. The replicator takes over one reference to slab, which holds them.
func (r *Replicator) Found(id ReadID, frames []byte, slab *core.Slab) {
	r.refund(id.charged, len(frames))
	p := &r.partitions[id.slot]
	switch {
	case id.to != nil:
		if p.Promise == (Promise{Epoch: id.epoch, Leader: id.to.Node}) {
			m := &id.to.answers
			before := Position{p.log.TermAt(id.from - 1), id.from - 1}
			m.add(messageTail, append(appendStretch(m.body, stretch{p.id, id.epoch, before}),
				frames...))
			r.gather(id.to)
		}
	case id.session != id.node.session:
	case int(id.other) >= len(p.others) || p.others[id.other].stream != id.stream:
		id.node.copied -= copyBytesMax
	case p.others[id.other].next != id.from: // an earlier send has since failed for lack of credit
		id.node.copied -= copyBytesMax
		r.fallBehind(id.slot, int(id.other), &p.others[id.other])
	case len(frames) == 0, id.from > 1 && p.log.TermAt(id.from-1) == 0: // the entries are gone
		id.node.copied -= copyBytesMax
		p.others[id.other].mode = lacks
		r.offer(id.slot, p, int(id.other))
		r.ports.Owner.Lacks(id.slot, id.node.id)
	default:
		id.node.copied -= copyBytesMax
		r.catchUp(id, p, frames, slab)
	}
	if slab != nil {
		slab.Release()
	}
}

// ReadFailed reports that a log read failed temporarily. It is retried after a tick.
func (r *Replicator) ReadFailed(id ReadID) {
	if id.to != nil || id.session != id.node.session {
		return // a leader that is opening its epoch retries by itself
	}
	id.node.copied -= copyBytesMax
	if p := &r.partitions[id.slot]; int(id.other) < len(p.others) &&
		p.others[id.other].stream == id.stream {
		id.node.paused = true
		r.fallBehind(id.slot, int(id.other), &p.others[id.other])
	}
}

// catchUp sends a lagging follower the entries read for it, and resumes streaming if that was all.
// Small reads join this turn's batch, so that many partitions catch up together.
func (r *Replicator) catchUp(id ReadID, p *partition, frames []byte, slab *core.Slab) {
	f, k := &p.others[id.other], &r.copied
	together := len(frames) < core.DirectWriteBytesMin
	before, at := Position{p.log.TermAt(id.from - 1), id.from - 1}, 0
	for len(k.entries) < link.EntriesMax && at < len(frames) && before.Index < p.closed.Index {
		h, err := format.ParseFrameHeader(frames[at:])
		core.Assert(err == nil, "a log read must return whole frames")
		bytes := format.FrameHeaderBytes + int(h.Bytes)
		if !together {
			k.entries = append(k.entries, p.head(f, before, bytes))
			k.notes = append(k.notes, note{id.slot, id.other, id.stream, h.Index,
				format.NextOffsetOf(frames[at:])})
		} else if !r.pack(id.slot, p, int(id.other), before, h.Index, frames[at:at+bytes], slab) {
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
		if r.send(f.to, k, frames[:at], at) {
			id.node.copied += at
		}
	}
	if f.next > p.closed.Index {
		f.mode = streams
	} else {
		r.fallBehind(id.slot, int(id.other), f)
	}
}
