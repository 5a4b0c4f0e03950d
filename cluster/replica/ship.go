package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// packBytes is the size of the slab that batches a turn's small frames. A frame of at least
	// core.DirectWriteBytesMin is sent alone, without copying.
	packBytes = 256 << 10

	// entryFirst marks a stream's first entry. A follower always reports rejecting it, even right
	// after another rejection.
	entryFirst uint32 = 1
	// entrySynced means that the leader treats the ack as proof of an fsync. A follower that does
	// not yet know of that durability setting rejects the entry.
	entrySynced uint32 = 2
)

// Closed replicates a frame that a leader's log has completed, before it is on disk here, so that
// all replicas write it in parallel. Frames must be passed in log order. slab holds the frame.
func (r *Replicator) Closed(s Slot, at Position, frame []byte, slab *core.Slab) {
	p := &r.partitions[s]
	if !p.leading() {
		return
	}
	r.wake(s)
	before := p.closed
	p.closed, p.newsTold = at, p.commit
	for i := range p.others {
		f := &p.others[i]
		if f.mode != streams {
			continue
		}
		if r.pack(s, p, i, before, at.Index, frame, slab) {
			f.next, f.first = at.Index+1, false
		} else {
			r.fallBehind(s, i, f)
		}
	}
}

// head returns the header sent with an entry.
func (p *partition) head(f *follower, before Position, bytes int) link.Entry {
	e := link.Entry{Partition: p.id, Epoch: p.Promise.Epoch, PreviousTerm: before.Term,
		PreviousIndex: before.Index, Commit: p.commit, Bytes: uint32(bytes)}
	if f.first {
		e.Flags = entryFirst
	}
	if p.synced {
		e.Flags |= entrySynced
	}
	return e
}

func (p *partition) packFor(c *contact) *pack {
	if p.synced {
		return &c.packs[0]
	}
	return &c.packs[1]
}

// pack adds a frame to a follower's pending batch. It returns false if there is no room.
func (r *Replicator) pack(s Slot, p *partition, other int, before Position, index core.Index,
	frame []byte, slab *core.Slab) bool {
	f := &p.others[other]
	c, k := f.to, p.packFor(f.to)
	alone := len(frame) >= core.DirectWriteBytesMin
	if (alone || k.used+len(frame) > packBytes || len(k.entries) == link.EntriesMax) &&
		!r.sendPack(c, k) {
		return false
	}
	if alone {
		slab.Retain()
		k.slab, k.used = slab, len(frame)
	} else if len(frame) > 0 {
		if k.slab == nil {
			if k.slab = r.ports.Slabs.Get(packBytes); k.slab == nil {
				return false
			}
		}
		k.used += copy(k.slab.Bytes[k.used:], frame)
	}
	k.entries = append(k.entries, p.head(f, before, len(frame)))
	n := note{slot: s, other: uint32(other), stream: f.stream, index: index}
	if len(frame) > 0 {
		n.next = format.NextOffsetOf(frame)
	}
	k.notes = append(k.notes, n)
	r.gather(c)
	return !alone || r.send(c, k, frame, 0)
}

// sendPack sends a pending batch. If it returns false, the batch's followers are now lagging.
func (r *Replicator) sendPack(c *contact, k *pack) bool {
	if len(k.entries) == 0 {
		return true
	}
	var frames []byte
	if k.slab != nil {
		frames = k.slab.Bytes[:k.used]
	}
	return r.send(c, k, frames, 0)
}

// send sends a batch. If there is no credit, its followers switch from streaming to catch-up, so
// that a slow follower uses no memory.
func (r *Replicator) send(c *contact, k *pack, frames []byte, copied int) bool {
	sent := c.node.shards > 0 && !c.node.flight.full(len(k.notes)) &&
		r.ports.Links.SendBatch(c.Address, k.entries, frames, k.slab)
	if sent {
		c.node.flight.add(k.notes, copied)
	} else {
		c.node.paused = true // until the next ack or tick
		if k.slab != nil {
			k.slab.Release()
		}
		for _, n := range k.notes {
			p := &r.partitions[n.slot]
			if int(n.other) >= len(p.others) || p.others[n.other].stream != n.stream {
				continue
			}
			if f := &p.others[n.other]; n.index == 0 {
				f.uninformed = true
				r.listNews(n.slot, p)
			} else {
				f.next, f.first = min(f.next, n.index), true
				if f.mode == streams {
					r.fallBehind(n.slot, int(n.other), f)
				}
			}
		}
	}
	k.reset()
	return sent
}

// Acked handles a node's acks for batches sent to it.
func (r *Replicator) Acked(node core.NodeID, sequences link.Sequences) {
	n := r.node(node)
	n.heard, n.paused = r.now, false // there is credit again
	for i := range sequences.Len() {
		b := n.flight.ack(sequences.At(i))
		if b == nil {
			continue
		}
		n.copied -= b.copied
		for i := range b.notes {
			note := n.flight.note(b, i)
			p := &r.partitions[note.slot]
			if int(note.other) >= len(p.others) || p.others[note.other].stream != note.stream {
				continue
			}
			p.Acked(node, p.Promise.Epoch, note.index)
			p.others[note.other].acked(note)
			r.touch(note.slot, p)
		}
	}
	n.flight.land()
}
