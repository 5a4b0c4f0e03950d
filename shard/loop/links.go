package loop

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// spareBuffersMax and spareBodyBytesMax limit the buffers kept for reuse.
	spareBuffersMax   = 128
	spareBodyBytesMax = 64 << 10
)

// replicator is the part of replica.Replicator that links call.
type replicator interface {
	Connected(node core.NodeID, shards int)
	Disconnected(node core.NodeID)
	MarkAlive(node core.NodeID)
	Received(replica.Delivery, *link.Batch)
	Acked(node core.NodeID, sequences link.Sequences)
	Message(*link.Message) error
}

// peerLinks is a shard's end of its links to other nodes. Link threads own the sockets.
//
// The shard tracks flow-control credit itself, in addition to the connection's session on the other
// thread. The shard takes credit before the session does and gets it back later. The session
// therefore has credit for everything that the shard lets through, and both assign the same numbers
// to batches.
type peerLinks struct {
	self    link.Address
	rings   *mail.NodesLink
	threads []mail.Kicker // the link threads
	handoff *handoff
	log     *slog.Logger

	setConnected func(node core.NodeID, connected bool) // may be nil

	dialed   map[core.NodeID]*connection
	accepted map[link.Address]*connection

	unsent []core.Queue[sendBuffer] // by link thread
	spare  []sendBuffer
	wake   bool // a link thread is waiting for ring space that this turn freed

	// These are passed by pointer, so as local variables they would escape to the heap.
	batch   link.Batch
	message link.Message
}

var _ replica.Links = (*peerLinks)(nil)

type connection struct {
	id     uint64
	credit link.Credit
}

// sendBuffer is a packet's memory. The thread that owns the sockets may read it until that thread
// has consumed the packet.
type sendBuffer struct {
	packet  uint64
	slab    *core.Slab
	entries []link.Entry
	body    []byte
}

func newPeerLinks(self link.Address, nodes *mail.Nodes, h *handoff, log *slog.Logger) *peerLinks {
	return &peerLinks{self: self, rings: &nodes.Shards[self.Shard], threads: nodes.LinkThreads,
		handoff: h, log: log, unsent: make([]core.Queue[sendBuffer], len(nodes.LinkThreads)),
		dialed: make(map[core.NodeID]*connection), accepted: make(map[link.Address]*connection)}
}

// SendBatch queues a batch on the link that this shard opened. It is sent at the end of the turn.
func (l *peerLinks) SendBatch(to link.Address, entries []link.Entry, frames []byte,
	slab *core.Slab) bool {
	c := l.dialed[to.Node]
	if c == nil || !c.credit.TakeBatch(link.BatchCost(len(entries), len(frames))) {
		return false
	}
	b := l.buffer()
	b.slab, b.entries = slab, append(b.entries, entries...)
	l.putBuffer(b, mail.Packet{Kind: mail.PacketBatch, Peer: to, Connection: c.id,
		Entries: b.entries, Body: frames})
	return true
}

// Send queues a message on the link that this shard opened.
func (l *peerLinks) Send(to link.Address, kind link.MessageKind, body []byte) bool {
	c := l.dialed[to.Node]
	return c != nil && l.send(c, to, kind, body)
}

// Respond queues a message on the link that the other shard opened.
func (l *peerLinks) Respond(to link.Address, kind link.MessageKind, body []byte) bool {
	c := l.accepted[to]
	return c == nil || l.send(c, to, kind, body)
}

func (l *peerLinks) send(c *connection, to link.Address, kind link.MessageKind, body []byte) bool {
	if !c.credit.Take(link.MessageCost(len(body))) {
		return false
	}
	b := l.buffer()
	b.body = append(b.body, body...)
	l.putBuffer(b, mail.Packet{Kind: mail.PacketMessage, Peer: to, Connection: c.id,
		Message: kind, Body: b.body})
	return true
}

// Ack queues the acknowledgement of a batch.
func (l *peerLinks) Ack(d *replica.Delivery) {
	l.put(mail.Packet{Kind: mail.PacketAck, Connection: d.Connection,
		Sequence: d.Sequence, Cost: d.Cost})
}

// put queues a packet for the link thread that runs its connection, and returns its number.
func (l *peerLinks) put(p mail.Packet) uint64 {
	l.handoff.add(len(p.Body))
	return l.rings.Sent[mail.ThreadOfConnection(p.Connection)].Put(p)
}

// putBuffer queues a packet, and keeps its memory until the link thread has consumed it.
func (l *peerLinks) putBuffer(b sendBuffer, p mail.Packet) {
	b.packet = l.put(p)
	l.unsent[mail.ThreadOfConnection(p.Connection)].Push(b)
}

func (l *peerLinks) buffer() (b sendBuffer) {
	if n := len(l.spare); n > 0 {
		b, l.spare = l.spare[n-1], l.spare[:n-1]
	}
	return b
}

// reclaim frees the buffers of packets that a link thread has written to their sockets.
func (l *peerLinks) reclaim(thread int) {
	unsent, sent := &l.unsent[thread], l.rings.Sent[thread]
	for unsent.Len() > 0 && unsent.Front().packet <= sent.Consumed() {
		b := unsent.Pop()
		if b.slab != nil {
			b.slab.Release()
		}
		if len(l.spare) < spareBuffersMax && cap(b.body) <= spareBodyBytesMax {
			l.spare = append(l.spare, sendBuffer{entries: b.entries[:0], body: b.body[:0]})
		}
	}
}

// receive passes incoming packets to r, up to a turn's limits, and reports whether there were any.
func (l *peerLinks) receive(r replicator) bool {
	for thread := range l.unsent {
		l.reclaim(thread)
	}
	in := l.rings.Received
	count, bytes := 0, 0
	for p := in.Peek(); p != nil && count < requestsPerTurn && bytes < bytesPerTurn; p = in.Peek() {
		count, bytes = count+1, bytes+len(p.Body)
		l.handle(r, p)
		if p.Slab != nil {
			p.Slab.Release()
		}
		in.Advance()
	}
	l.wake = in.Done() || l.wake
	return count > 0
}

func (l *peerLinks) report(node core.NodeID, connected bool) {
	if l.setConnected != nil {
		l.setConnected(node, connected)
	}
}

func (l *peerLinks) handle(r replicator, p *mail.Packet) {
	switch p.Kind {
	case mail.PacketOpened:
		c := &connection{p.Connection, link.NewCredit(uint32(p.Credit))}
		if p.Dialed {
			l.dialed[p.Peer.Node] = c
			r.Connected(p.Peer.Node, p.Shards)
			l.report(p.Peer.Node, true)
		} else {
			l.accepted[p.Peer] = c
		}
	case mail.PacketClosed:
		if p.Dialed {
			delete(l.dialed, p.Peer.Node)
			r.Disconnected(p.Peer.Node)
			l.report(p.Peer.Node, false)
		} else {
			delete(l.accepted, p.Peer)
		}
	case mail.PacketAlive:
		r.MarkAlive(p.Peer.Node)
	case mail.PacketBatch:
		l.batch = link.Batch{Sequence: p.Sequence, To: l.self.Shard, Entries: p.Heads,
			Frames: p.Body, Cost: p.Cost}
		r.Received(replica.Delivery{From: p.Peer, Connection: p.Connection, Sequence: p.Sequence,
			Cost: p.Cost}, &l.batch)
	case mail.PacketMessage:
		l.message = link.Message{From: p.Peer, To: l.self, Kind: p.Message, Body: p.Body}
		if err := r.Message(&l.message); err != nil {
			l.log.Warn("received an invalid message from another node", "node", int(p.Peer.Node),
				"error", err)
		}
		l.put(mail.Packet{Kind: mail.PacketRelease, Peer: p.Peer,
			Connection: p.Connection, Cost: p.Cost})
	case mail.PacketAcked:
		c := l.accepted[p.Peer]
		if p.Dialed {
			c = l.dialed[p.Peer.Node]
		}
		core.Assert(c.credit.Return(p.Credit), "a shard's credit count must match its session's")
		if p.Dialed {
			r.Acked(p.Peer.Node, p.Body)
		}
	}
}

// flush publishes the turn's staged packets, and wakes the link threads that have work.
func (l *peerLinks) flush() {
	own := core.LinkThreadOf(l.self.Shard, len(l.threads))
	for thread, sent := range l.rings.Sent {
		if sent.Flush() || l.wake && thread == own {
			l.handoff.kick(l.threads[thread])
		}
	}
	l.wake = false
}

// hasWork reports whether a turn would find work.
func (l *peerLinks) hasWork() bool {
	for _, sent := range l.rings.Sent {
		if sent.Backlog() > 0 && !sent.Blocked.Load() {
			return true
		}
	}
	return l.rings.Received.Len() > 0
}
