package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// peerNode is another node, as this shard's link reaches it.
type peerNode struct {
	id       core.NodeID
	shards   int    // 0: there is no link
	session  uint32 // counts its links
	heard    int64  // monotonic
	silent   bool   // for silenceMax
	flight   flight
	behind   ring[followerID] // that are to be read for
	copied   int              // bytes that are read for them, or were and are not acked
	paused   bool             // there is no credit for them at the moment
	contacts []*contact       // by shard
}

// followerID names a follower as of one stream.
type followerID struct {
	slot   Slot
	other  uint32
	stream uint32
}

// contact is a shard of another node: what this one gathers for it in a turn.
type contact struct {
	link.Address
	node   *peerNode
	due    bool    // in Replicator.due
	packs  [2]pack // of topics that ask for syncs, and of others
	mail   mail    // on this shard's own link
	pieces int     // of copies, that are being read for it

	fullUntil int64 // monotonic; it has reported a full disk

	// On the link which that shard has dialed. A refusal arrives before the ack of its batch.
	answers mail
	acks    []Delivery
}

// pack is a batch that gathers.
type pack struct {
	slab    *core.Slab
	used    int
	entries []link.Entry
	notes   []note
}

func (k *pack) reset() { k.slab, k.used, k.entries, k.notes = nil, 0, k.entries[:0], k.notes[:0] }

// node finds what is known of another node.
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

// gather has a contact looked at by the next Flush.
func (r *Replicator) gather(c *contact) {
	if !c.due {
		c.due = true
		r.due = append(r.due, c)
	}
}

// flush sends what has gathered, and says whether that was all.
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

// Connected tells that this shard's link to a node is open. Nothing is known to have arrived of
// what was sent before.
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

// Disconnected tells that this shard's link to a node is gone.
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

// LinksLost counts the times that a link of this shard has ended.
func (r *Replicator) LinksLost() int { return r.linksLost }

// Heard tells that a node lives and hears this one. It is due with each ping: a leader that does
// not hear of a majority for a second resigns, also when nothing is written.
func (r *Replicator) Heard(node core.NodeID) { r.node(node).heard = r.now }

// quiet ends what a follower is sent, until it says where its log ends.
func (r *Replicator) quiet(f *follower) {
	r.streams++
	f.mode, f.stream, f.uninformed, f.wants = silent, r.streams, false, want{}
}
