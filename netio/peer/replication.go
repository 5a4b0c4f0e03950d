package peer

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// backlogMax limits the packets queued for a stalled shard. Flow control credit limits only their
// bytes, so by itself it would allow far more packets if they are small.
const backlogMax = 1 << 15

// packet returns a new packet for the connection.
func (c *connection) packet(kind mail.PacketKind) mail.Packet {
	return mail.Packet{Kind: kind, Dialed: c.Dialed(), Connection: c.id,
		Peer: link.Address{Node: c.Peer().Node, Shard: c.Shard()}}
}

// announce reports a connection event to the shards that can send on it: the shard that dialed it,
// or all shards if it was accepted.
func (r *Router) announce(c *connection, kind mail.PacketKind) {
	p := c.packet(kind)
	p.Shards, p.Credit = c.Peer().Shards, c.Granted()
	for i := range r.shards {
		if !c.Dialed() || core.ShardID(i) == c.Shard() {
			r.shards[i].Received.Put(p)
		}
	}
}

// sendPackets sends the packets that a shard has queued, at most one full ring buffer. The shard
// wakes the loop again when it queues more.
func (r *Router) sendPackets(from core.ShardID) {
	shard := &r.shards[from]
	for range shard.Sent.Len() {
		p := shard.Sent.Peek()
		if c := r.byID[p.Connection]; c != nil {
			r.sendPacket(c, from, p)
		}
		shard.Sent.Advance()
	}
	if shard.Sent.Done() {
		shard.Shard.Kick()
	}
}

func (r *Router) sendPacket(c *connection, from core.ShardID, p *mail.Packet) {
	sent := true
	switch p.Kind {
	case mail.PacketBatch:
		_, sent = c.SendBatch(p.Peer.Shard, p.Entries, [][]byte{p.Body})
	case mail.PacketMessage:
		sent = c.SendMessage(from, p.Peer.Shard, p.Message, p.Body)
	case mail.PacketAck:
		c.Ack(p.Sequence, p.Cost)
	case mail.PacketRelease:
		c.Release(p.Peer.Shard, p.Cost)
	}
	core.Assert(sent || !c.Open(), "a session's credit must match its shard's count")
	if p.Cost > 0 && !slices.Contains(r.acked, c.Session) {
		r.acked = append(r.acked, c.Session)
	}
}

// Allocate returns a buffer for an incoming frame. Control link messages are allocated on the heap,
// because shards may keep them indefinitely.
func (r *Router) Allocate(s *link.Session, to core.ShardID, headBytes, bodyBytes int) (b []byte) {
	if s.Shard() == link.Control {
		return make([]byte, headBytes+bodyBytes)
	}
	if r.shards[to].Received.Backlog() >= backlogMax {
		return nil
	}
	c := r.bySession[s]
	c.arena = r.shards[to].Arena
	b, c.slab = allocate(c.arena, headBytes+bodyBytes)
	return b
}

// allocate gets memory from a shard's arena, or from the heap if the arena is full. The arena is
// smaller than the total flow control credit of all links. That is normally enough, because a shard
// frees the memory in its next turn, long before it returns the credit to the sender.
func allocate(arena mail.Arena, bytes int) ([]byte, *core.Slab) {
	if slab := arena.Get(bytes); slab != nil {
		return slab.Bytes[:bytes], slab
	}
	return make([]byte, bytes), nil
}

// Batch is called with replicated log entries from another node, and passes them to their shard.
func (r *Router) Batch(s *link.Session, b *link.Batch) {
	c := r.bySession[s]
	p := c.packet(mail.PacketBatch)
	p.Sequence, p.Cost, p.Heads, p.Body = b.Sequence, b.Cost, b.Entries, b.Frames
	p.Slab, c.slab = c.slab, nil
	r.shards[b.To].Received.Put(p)
}

// Acked is called with acks and credit from another node, and passes them to the shard that sent
// the data.
func (r *Router) Acked(s *link.Session, a *link.Ack) {
	if s.Shard() == link.Control {
		return
	}
	shard, p := &r.shards[a.From], r.bySession[s].packet(mail.PacketAcked)
	p.Credit = a.Released
	if len(a.Sequences) > 0 {
		p.Body, p.Slab = allocate(shard.Arena, len(a.Sequences))
		copy(p.Body, a.Sequences)
	}
	shard.Received.Put(p)
}

// notifyAlive tells every shard that a node is alive and can hear this one.
func (r *Router) notifyAlive(node core.NodeID) {
	for i := range r.shards {
		if in := r.shards[i].Received; in.Backlog() == 0 {
			in.Put(mail.Packet{Kind: mail.PacketAlive, Peer: link.Address{Node: node}})
		}
	}
}
