package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// peerNode is the state of this shard's link to another node.
type peerNode struct {
	id           core.NodeID
	shards       int    // 0 while there is no link
	session      uint32 // distinguishes successive links
	lastHeard    int64  // monotonic
	unreachable  bool   // not heard from for quorumTimeout
	inflight     inflights
	delay        linkDelay
	catchUpQueue core.Queue[followerID] // followers waiting for a catch-up read
	catchUpBytes int                    // catch-up bytes being read or not yet acked
	paused       bool                   // no credit for catch-up right now
	peers        []*peer                // by shard
}

// followerID identifies a follower during one stream.
type followerID struct {
	slot          Slot
	followerIndex uint32
	stream        uint32
}

// peer is a shard of another node, with the output buffered for it in this turn.
type peer struct {
	link.Address
	node        *peerNode
	flushQueued bool            // in Replicator.flushQueue
	batches     [2]pendingBatch // one for sync topics, one for all others
	outbox      outbox          // on this shard's own link
	pieceReads  int             // pieces of log copies being read for it

	fullUntil    int64 // monotonic; it has reported a full disk
	deliveryRoom int64 // what is left of the segment.Store.DeliveryRoom in that report

	// Responses and acks are sent on the connection that the other shard opened. If an entry is
	// rejected, the rejection arrives before the ack for the entry's batch.
	responses outbox
	acks      []Delivery
}

// pendingBatch is a batch under construction.
type pendingBatch struct {
	slab        *core.Slab
	used        int
	entries     []link.Entry
	sentEntries []sentEntry
}

func (k *pendingBatch) reset() {
	k.slab, k.used, k.entries, k.sentEntries = nil, 0, k.entries[:0], k.sentEntries[:0]
}

// node returns the state for another node, creating it if needed.
func (r *Replicator) node(id core.NodeID) *peerNode {
	for _, n := range r.nodes {
		if n.id == id {
			return n
		}
	}
	n := &peerNode{id: id, lastHeard: r.now}
	r.nodes = append(r.nodes, n)
	return n
}

func (r *Replicator) peer(a link.Address) *peer {
	n := r.node(a.Node)
	for int(a.Shard) >= len(n.peers) {
		n.peers = append(n.peers, &peer{Address: link.Address{Node: a.Node,
			Shard: core.ShardID(len(n.peers))}, node: n})
	}
	return n.peers[a.Shard]
}

// queueFlush schedules a peer for the next Flush.
func (r *Replicator) queueFlush(c *peer) {
	if !c.flushQueued {
		c.flushQueued = true
		r.flushQueue = append(r.flushQueue, c)
	}
}

// send queues an item for the next Flush. The caller appends it to c.outbox.body, and passes the result.
func (r *Replicator) send(c *peer, kind link.MessageKind, body []byte) {
	c.outbox.add(kind, body)
	r.queueFlush(c)
}

// respond is like send, for c.responses.
func (r *Replicator) respond(c *peer, kind link.MessageKind, body []byte) {
	c.responses.add(kind, body)
	r.queueFlush(c)
}

// flushPeer sends a peer's buffered output and reports whether all of it was sent.
func (r *Replicator) flushPeer(c *peer) bool {
	for i := range c.batches {
		r.flushBatch(c, &c.batches[i])
	}
	all := c.node.shards == 0 || c.outbox.send(c.Address, r.ports.Links.Send)
	if !c.responses.send(c.Address, r.ports.Links.Respond) {
		return false
	}
	for i := range c.acks {
		r.ports.Links.Ack(&c.acks[i])
	}
	c.acks = c.acks[:0]
	return all
}

// Connected tells the replicator that this shard's connection to a node has opened. Anything that
// was sent on an earlier connection may have been lost.
func (r *Replicator) Connected(node core.NodeID, shards int) {
	core.Assert(shards > 0, "a node must have at least one shard")
	r.Disconnected(node)
	n := r.node(node)
	n.shards, n.lastHeard = shards, r.now
	n.inflight.reset()
	for i := range r.partitions {
		p := &r.partitions[i]
		if at := p.followerIndex(node); p.id != 0 && at >= 0 {
			r.requestPromise(p, &p.followers[at])
			r.requestConfirmation(p, &p.followers[at])
		}
	}
}

// Disconnected reports that this shard's link to a node has closed.
func (r *Replicator) Disconnected(node core.NodeID) {
	n := r.node(node)
	if n.shards == 0 {
		return
	}
	n.shards, n.catchUpBytes = 0, 0
	n.session++
	r.linksLost++
	r.wakeAll()
	n.catchUpQueue.Skip(n.catchUpQueue.Len())
	for _, c := range n.peers {
		for i := range c.batches {
			if k := &c.batches[i]; k.slab != nil {
				k.slab.Release()
			}
			c.batches[i].reset()
		}
		c.outbox.clear()
	}
	for i := range r.partitions {
		if p := &r.partitions[i]; p.followerIndex(node) >= 0 {
			f := &p.followers[p.followerIndex(node)]
			r.becomeProbe(f)
			f.peer, f.stale = nil, true
		}
	}
}

// LinksLost returns how many times a link of this shard has closed.
func (r *Replicator) LinksLost() int { return r.linksLost }

// MarkAlive records that a node is alive and can hear this one. Call it on every ping: a leader that
// has not heard from a majority for a second resigns, even when idle.
func (r *Replicator) MarkAlive(node core.NodeID) { r.node(node).lastHeard = r.now }

// becomeProbe stops sending to a follower until it reports where its log ends.
func (r *Replicator) becomeProbe(f *follower) {
	r.lastStream++
	f.state, f.stream, f.needsCommitNotice = stateProbe, r.lastStream, false
}
