package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// batchSlabBytes is the size of the slab that batches a turn's small frames. A frame of at
	// least core.DirectWriteBytesMin is sent alone, without copying.
	batchSlabBytes = 256 << 10

	// entryFirst marks the first entry after the leader starts or restarts sending to a follower.
	// If the follower rejects this entry, it always tells the leader, even right after another
	// rejection.
	entryFirst uint32 = 1
	// entrySynced means that the leader treats the ack as proof of an fsync. A follower rejects the
	// entry if it has not yet learned that the topic requires fsync.
	entrySynced uint32 = 2
	// entryBacklog asks a follower to store the entry even if its disk is full. See checkBacklog.
	entryBacklog uint32 = 4
)

// FrameClosed replicates a frame that a leader's log has completed, before it is on disk here, so
// that all replicas write it in parallel. Frames must be passed in log order. slab holds the frame.
func (r *Replicator) FrameClosed(s Slot, at Position, frame []byte, slab *core.Slab) {
	p := &r.partitions[s]
	if !p.leading() {
		return
	}
	r.wake(s)
	before := p.closed
	p.closed, p.sentCommit = at, p.commit
	for i := range p.followers {
		f := &p.followers[i]
		if f.state != stateReplicate {
			continue
		}
		if r.addToBatch(s, p, i, before, at.Index, frame, slab) {
			f.next, f.first = at.Index+1, false
		} else {
			r.queueCatchUp(s, i, f)
		}
	}
}

// entryHeader returns the header sent with an entry.
func (p *partition) entryHeader(f *follower, before Position, bytes int) link.Entry {
	e := link.Entry{Partition: p.id, Epoch: p.Promise.Epoch, PreviousTerm: before.Term,
		PreviousIndex: before.Index, Commit: p.commit, Bytes: uint32(bytes)}
	if f.first {
		e.Flags = entryFirst
	}
	if p.synced {
		e.Flags |= entrySynced
	}
	if before.Index < p.backlogEnd {
		e.Flags |= entryBacklog
	}
	return e
}

func (p *partition) batchFor(c *peer) *pendingBatch {
	if p.synced {
		return &c.batches[0]
	}
	return &c.batches[1]
}

// addToBatch adds a frame to a follower's pending batch. It returns false if there is no room.
func (r *Replicator) addToBatch(s Slot, p *partition, followerIndex int, before Position, index core.Index,
	frame []byte, slab *core.Slab) bool {
	f := &p.followers[followerIndex]
	c, k := f.peer, p.batchFor(f.peer)
	alone := len(frame) >= core.DirectWriteBytesMin
	if (alone || k.used+len(frame) > batchSlabBytes || len(k.entries) == link.EntriesMax) &&
		!r.flushBatch(c, k) {
		return false
	}
	if alone {
		slab.Retain()
		k.slab, k.used = slab, len(frame)
	} else if len(frame) > 0 {
		if k.slab == nil {
			if k.slab = r.ports.Slabs.Get(batchSlabBytes); k.slab == nil {
				return false
			}
		}
		k.used += copy(k.slab.Bytes[k.used:], frame)
	}
	k.entries = append(k.entries, p.entryHeader(f, before, len(frame)))
	n := sentEntry{slot: s, followerIndex: uint32(followerIndex), stream: f.stream, index: index}
	if len(frame) > 0 {
		n.next = format.NextOffsetOf(frame)
	}
	k.sentEntries = append(k.sentEntries, n)
	r.queueFlush(c)
	return !alone || r.sendBatch(c, k, frame, 0)
}

// flushBatch sends a pending batch. If it returns false, the batch's followers are now lagging.
func (r *Replicator) flushBatch(c *peer, k *pendingBatch) bool {
	if len(k.entries) == 0 {
		return true
	}
	var frames []byte
	if k.slab != nil {
		frames = k.slab.Bytes[:k.used]
	}
	return r.sendBatch(c, k, frames, 0)
}

// sendBatch sends a batch. If there is no credit, its followers switch from streaming to catch-up,
// so that a slow follower uses no memory.
func (r *Replicator) sendBatch(c *peer, k *pendingBatch, frames []byte, catchUpBytes int) bool {
	sent := c.node.shards > 0 && !c.node.inflight.full(len(k.sentEntries)) &&
		r.ports.Links.SendBatch(c.Address, k.entries, frames, k.slab)
	if sent {
		c.node.inflight.add(k.sentEntries, catchUpBytes, r.ticks)
		c.node.delay.bytes += uint64(len(frames))
	} else {
		c.node.paused = true // until the next ack or tick
		if k.slab != nil {
			k.slab.Release()
		}
		for _, n := range k.sentEntries {
			p := &r.partitions[n.slot]
			if int(n.followerIndex) >= len(p.followers) || p.followers[n.followerIndex].stream != n.stream {
				continue
			}
			if f := &p.followers[n.followerIndex]; n.index == 0 {
				f.needsCommitNotice = true
				r.queueCommitNotice(n.slot, p)
			} else {
				f.next, f.first = min(f.next, n.index), true
				if f.state == stateReplicate {
					r.queueCatchUp(n.slot, int(n.followerIndex), f)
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
	n.lastHeard, n.paused = r.now, false // there is credit again
	for i := range sequences.Len() {
		b := n.inflight.ack(sequences.At(i))
		if b == nil {
			continue
		}
		n.catchUpBytes -= b.catchUpBytes
		for i := range b.entries {
			entry := n.inflight.entry(b, i)
			p := &r.partitions[entry.slot]
			if int(entry.followerIndex) >= len(p.followers) ||
				p.followers[entry.followerIndex].stream != entry.stream {
				continue
			}
			p.Acked(node, p.Promise.Epoch, entry.index)
			p.followers[entry.followerIndex].recordAck(entry)
			r.markDirty(entry.slot, p)
		}
	}
	n.inflight.dropAcked()
}
