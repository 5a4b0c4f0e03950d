package peer

import (
	"errors"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// ReplicationRouter connects the shards to the replication links of one link thread. Those are the
// links that core.LinkThreadOf assigns to the thread, whichever node dialed them. Like Router, it
// has no socket, goroutine or clock, and only one thread calls it at a time.
type ReplicationRouter struct {
	endpoint
	thread  int
	notices chan notice
	waits   linkWaits

	bySession map[*link.Session]*connection
	byID      map[uint64]*connection
	opened    uint64          // connections so far
	corked    []*link.Session // with output to be written
	staged    []staged        // by shard
}

// connection is an open session.
type connection struct {
	*link.Session
	id uint64
	// slab holds the incoming frame. It comes from the arena of the destination shard, to.
	slab *core.Slab
	to   core.ShardID
}

// staged describes the packets that a shard has been given since the last Flush.
type staged struct {
	any   bool
	bytes int // of batches
}

func newReplicationRouter(s *shared, thread int) *ReplicationRouter {
	r := &ReplicationRouter{thread: thread, notices: make(chan notice, noticesMax),
		bySession: make(map[*link.Session]*connection), byID: make(map[uint64]*connection),
		staged: make([]staged, len(s.inboxes))}
	r.init(s, r)
	r.waits.ticks, r.Peers.OnTick = make(map[core.NodeID]int), r.reportWorkingLinks
	r.syncLinks()
	return r
}

// owns reports whether this thread runs the links that a local shard dials.
func (r *ReplicationRouter) owns(shard int) bool {
	return core.LinkThreadOf(core.ShardID(shard), len(r.options.Mail.LinkThreads)) == r.thread
}

// syncLinks updates the links to match the latest metadata.
func (r *ReplicationRouter) syncLinks() {
	if !r.loadView() {
		return
	}
	r.closeRejected()
	member := r.isMember(&r.Peers.Self.Hello)
	r.removeLinks(func(node core.NodeID) bool { return !member || r.address(node) == "" })
	for _, node := range r.otherNodes() {
		for i := range r.inboxes {
			if shard := core.ShardID(i); member && r.owns(i) && r.findLink(shard, node) == nil {
				r.keepLink(r.Peers.Add(shard, node), node)
			}
		}
	}
}

// Send sends the packets that the shards have queued, with one write per link. It takes at most one
// full ring buffer from each shard. A shard wakes the thread again when it queues more. Call Send
// when the thread is woken.
func (r *ReplicationRouter) Send() {
	r.syncLinks()
	r.handleNotices()
	for i := range r.inboxes {
		sent := r.inboxes[i].link.Sent[r.thread]
		for range sent.Len() {
			p := sent.Peek()
			if c := r.byID[p.Connection]; c != nil {
				r.sendPacket(c, core.ShardID(i), p)
			}
			sent.Advance()
		}
	}
	for _, s := range r.corked {
		s.Flush()
	}
	clear(r.corked)
	r.corked = r.corked[:0]
	for i := range r.inboxes { // only now may the shards reuse the packets' memory
		if shard := r.inboxes[i].link; shard.Sent[r.thread].Done() {
			shard.Waker.Kick()
		}
	}
}

func (r *ReplicationRouter) sendPacket(c *connection, from core.ShardID, p *mail.Packet) {
	if c.Cork() {
		r.corked = append(r.corked, c.Session)
	}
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
}

// Flush makes the received packets visible to the shards, and wakes each receiving shard once. Call
// it after every event. It always covers the thread's own shards, because a shard that has made
// room for a backlog wakes only its own link thread.
func (r *ReplicationRouter) Flush() {
	for i := range r.staged {
		staged := r.staged[i]
		if !staged.any && !r.owns(i) {
			continue
		}
		r.staged[i].any, r.staged[i].bytes = false, 0
		switch in := &r.inboxes[i]; {
		case !in.flush():
		case staged.bytes <= mail.SmallBytes: // a longer inline turn would delay the thread's other links
			in.link.Shard.Kick()
		default:
			in.link.Waker.Kick()
		}
	}
}

// put gives a packet to a shard at the next Flush.
func (r *ReplicationRouter) put(to core.ShardID, p mail.Packet) {
	r.staged[to].any = true
	r.inboxes[to].put(p)
}

// packet returns a new packet for the connection.
func (c *connection) packet(kind mail.PacketKind) mail.Packet {
	return mail.Packet{Kind: kind, Dialed: c.Dialed(), Connection: c.id,
		Peer: link.Address{Node: c.Peer().Node, Shard: c.Shard()}}
}

// announce reports a connection event to the shards that can send on it: the shard that dialed it,
// or all shards if it was accepted.
func (r *ReplicationRouter) announce(c *connection, kind mail.PacketKind) {
	p := c.packet(kind)
	p.Shards, p.Credit = c.Peer().Shards, c.Granted()
	for i := range r.inboxes {
		if !c.Dialed() || core.ShardID(i) == c.Shard() {
			r.put(core.ShardID(i), p)
		}
	}
}

// Opened registers a connection.
func (r *ReplicationRouter) Opened(s *link.Session) {
	core.Assert(s.Shard() != link.Control, "a link thread must get only replication links")
	r.opened++
	r.activity.Watch(s)
	s.Doubt()
	c := &connection{Session: s, id: mail.ConnectionID(r.thread, r.opened)}
	r.open, r.bySession[s], r.byID[c.id] = append(r.open, s), c, c
	r.announce(c, mail.PacketOpened)
	if !s.Dialed() {
		r.notifyLinkThreads(notice{node: s.Peer().Node})
	}
}

// Closed handles the end of a connection.
func (r *ReplicationRouter) Closed(s *link.Session, err error) {
	if !r.forget(s) {
		return
	}
	c := r.bySession[s]
	delete(r.bySession, s)
	delete(r.byID, c.id)
	if c.slab != nil {
		r.inboxes[c.to].discard(c.slab)
	}
	r.log.Debug("a replication link closed", "node", int(c.Peer().Node),
		"shard", int(c.Shard()), "dialed", c.Dialed(), "reason", err.Error())
	r.announce(c, mail.PacketClosed)
	if why, ok := errors.AsType[*link.Rejection](err); ok && why.Reason == link.ReasonTimeout {
		r.notifyLinkThreads(notice{node: c.Peer().Node, kind: noticeTimedOut})
	}
}

// Pinged does nothing, because only pings on a control link show that a node is alive.
func (r *ReplicationRouter) Pinged(*link.Session, *link.Ping) {}

// Allocate returns a buffer for an incoming frame.
func (r *ReplicationRouter) Allocate(s *link.Session, to core.ShardID, headBytes,
	bodyBytes int) (b []byte) {
	if r.inboxes[to].backlog() >= backlogMax {
		return nil
	}
	c := r.bySession[s]
	c.to = to
	b, c.slab = r.inboxes[to].allocate(headBytes + bodyBytes)
	return b
}

// Batch is called with replicated log entries from another node, and passes them to their shard.
func (r *ReplicationRouter) Batch(s *link.Session, b *link.Batch) {
	c := r.bySession[s]
	p := c.packet(mail.PacketBatch)
	p.Sequence, p.Cost, p.Heads, p.Body = b.Sequence, b.Cost, b.Entries, b.Frames
	p.Slab, c.slab = c.slab, nil
	r.staged[b.To].bytes += len(b.Frames)
	r.put(b.To, p)
}

// Message is called with a message from a replica on another node, and passes it to its shard.
func (r *ReplicationRouter) Message(s *link.Session, m *link.Message) {
	c := r.bySession[s]
	p := c.packet(mail.PacketMessage)
	p.Peer, p.Message, p.Body, p.Cost = m.From, m.Kind, m.Body, m.Cost
	p.Slab, c.slab = c.slab, nil
	r.put(m.To.Shard, p)
}

// Acked is called with acks and credit from another node, and passes them to the shard that sent
// the data.
func (r *ReplicationRouter) Acked(s *link.Session, a *link.Ack) {
	p := r.bySession[s].packet(mail.PacketAcked)
	p.Credit = a.Released
	if len(a.Sequences) > 0 {
		p.Body, p.Slab = r.inboxes[a.From].allocate(len(a.Sequences))
		copy(p.Body, a.Sequences)
	}
	r.put(a.From, p)
}
