package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// peerNode is the state of this shard's link to another node.
type peerNode struct {
	id       core.NodeID
	shards   int    // 0 while there is no link
	session  uint32 // distinguishes successive links
	heard    int64  // monotonic
	silent   bool   // not heard from for silenceMax
	flight   flight
	behind   ring[followerID] // followers waiting for a catch-up read
	copied   int              // catch-up bytes being read or not yet acked
	paused   bool             // no credit for catch-up right now
	contacts []*contact       // by shard
}

// followerID identifies a follower during one stream.
type followerID struct {
	slot   Slot
	other  uint32
	stream uint32
}

// contact is a shard of another node, with the output buffered for it in this turn.
type contact struct {
	link.Address
	node   *peerNode
	due    bool    // in Replicator.due
	packs  [2]pack // one for sync topics, one for all others
	mail   mail    // on this shard's own link
	pieces int     // pieces of log copies being read for it

	fullUntil int64 // monotonic; it has reported a full disk

	// These go on the link that the other shard dialed. A rejection arrives before its batch's ack.
	answers mail
	acks    []Delivery
}

// pack is a batch under construction.
type pack struct {
	slab    *core.Slab
	used    int
	entries []link.Entry
	notes   []note
}

func (k *pack) reset() { k.slab, k.used, k.entries, k.notes = nil, 0, k.entries[:0], k.notes[:0] }

// node returns the state for another node, creating it if needed.
func (r *Replicator) node(id core.NodeID) *peerNode {
	for _, n := range r.nodes {
		if n.id == id {
			return n
		}
	}
	n := &peerNode{id: id, heard: r.now}
	r.nodes = append(r.nodes, n)
	return n
}

func (r *Replicator) contact(a link.Address) *contact {
	n := r.node(a.Node)
	for int(a.Shard) >= len(n.contacts) {
		n.contacts = append(n.contacts, &contact{Address: link.Address{Node: a.Node,
			Shard: core.ShardID(len(n.contacts))}, node: n})
	}
	return n.contacts[a.Shard]
}

// gather schedules a contact for the next Flush.
func (r *Replicator) gather(c *contact) {
	if !c.due {
		c.due = true
		r.due = append(r.due, c)
	}
}

// flush sends a contact's buffered output and reports whether all of it was sent.
func (r *Replicator) flush(c *contact) bool {
	for i := range c.packs {
		r.sendPack(c, &c.packs[i])
	}
	all := c.node.shards == 0 || c.mail.send(c.Address, r.ports.Links.Send)
	if !c.answers.send(c.Address, r.ports.Links.Answer) {
		return false
	}
	for i := range c.acks {
		r.ports.Links.Ack(&c.acks[i])
	}
	c.acks = c.acks[:0]
	return all
}

// Connected reports that this shard's link to a node is open. Anything sent earlier may be lost.
func (r *Replicator) Connected(node core.NodeID, shards int) {
	core.Assert(shards > 0, "a node must have at least one shard")
	r.Disconnected(node)
	n := r.node(node)
	n.shards, n.heard = shards, r.now
	n.flight.reset()
	for i := range r.partitions {
		if p := &r.partitions[i]; p.id != 0 {
			if at := p.other(node); at >= 0 {
				r.ask(p, &p.others[at])
				r.confirm(p, &p.others[at])
			}
		}
	}
}

// Disconnected reports that this shard's link to a node has closed.
func (r *Replicator) Disconnected(node core.NodeID) {
	n := r.node(node)
	if n.shards == 0 {
		return
	}
	n.shards, n.copied = 0, 0
	n.session++
	r.linksLost++
	r.wakeAll()
	n.behind.drop(n.behind.count)
	for _, c := range n.contacts {
		for i := range c.packs {
			if k := &c.packs[i]; k.slab != nil {
				k.slab.Release()
			}
			c.packs[i].reset()
		}
		c.mail.clear()
	}
	for i := range r.partitions {
		if p := &r.partitions[i]; p.other(node) >= 0 {
			f := &p.others[p.other(node)]
			r.quiet(f)
			f.to = nil
		}
	}
}

// LinksLost returns how many times a link of this shard has closed.
func (r *Replicator) LinksLost() int { return r.linksLost }

// Heard records that a node is alive and can hear this one. Call it on every ping: a leader that
// has not heard from a majority for a second resigns, even when idle.
func (r *Replicator) Heard(node core.NodeID) { r.node(node).heard = r.now }

// quiet stops sending to a follower until it reports where its log ends.
func (r *Replicator) quiet(f *follower) {
	r.streams++
	f.mode, f.stream, f.uninformed, f.wants = silent, r.streams, false, want{}
}
