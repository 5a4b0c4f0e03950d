package peer

import (
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// follow makes the links what the newest metadata ask for.
func (r *Router) follow() {
	view := r.options.Mail.Members.Load()
	if view == r.view {
		return
	}
	r.view = view
	self := &r.Peers.Self
	self.Ping.MetadataEpoch, self.Hello.Epoch = view.Epoch(), 0
	member := r.bound(&self.Hello)
	if r.clocks.members = nil; member {
		self.Hello.Epoch, r.clocks.members = view.Epoch(), view.Brokers()
	}
	var id link.ClusterID // zero while the node belongs to no cluster
	_, _ = hex.Decode(id[:], []byte(view.ClusterID()))
	joined := id != r.cluster
	r.cluster, self.Hello.Cluster = id, id
	for _, c := range slices.Clone(r.open) {
		// Who looks for a cluster here has heard that this node belongs to none.
		if joined && !c.Dialed() && c.Peer().Cluster == (link.ClusterID{}) {
			c.Close(&link.Refusal{Reason: link.ReasonReplaced,
				Text: "the node has joined a cluster; reconnect"})
		} else if why := self.Check(c.Peer()); why != nil {
			c.Close(why)
		}
	}
	r.links = slices.DeleteFunc(r.links, func(l *link.Link) bool {
		gone := r.address(l.Node) == "" || l.Shard != link.Control && !member
		if gone {
			r.Peers.Remove(l)
		}
		return gone
	})
	for _, b := range view.Brokers() {
		if b.ID == r.options.Node || b.Address(core.ListenerNodes) == "" {
			continue
		}
		r.connect(link.Control, b.ID)
		for shard := 0; member && shard < len(r.shards); shard++ {
			r.connect(core.ShardID(shard), b.ID)
		}
	}
	if len(r.links) > 0 && !r.searching() {
		for _, s := range r.seeds { // one may lead to the same node as a link
			r.hangUp(s)
		}
	}
}

// connect makes a link, unless it is there.
func (r *Router) connect(shard core.ShardID, node core.NodeID) {
	if slices.ContainsFunc(r.links, func(l *link.Link) bool {
		return l.Shard == shard && l.Node == node
	}) {
		return
	}
	// A seed's connection goes on: the node is about to serve, and what it sends must not be lost.
	var l *link.Link
	if i := slices.IndexFunc(r.seeds, func(s *seed) bool {
		return s.session() != nil && s.session().Peer().Node == node
	}); i >= 0 && shard == link.Control {
		l, r.seeds[i].link = r.seeds[i].link, nil
	} else {
		l = r.Peers.Add(shard, node)
	}
	l.Node, l.Address = node, func() string { return r.address(node) }
	r.links = append(r.links, l)
	r.Peers.Hurry(node)
}

// broker is what the metadata hold of a node, or nil.
func (r *Router) broker(id core.NodeID) *core.Broker {
	brokers := r.view.Brokers()
	for i := range brokers {
		if brokers[i].ID == id {
			return &brokers[i]
		}
	}
	return nil
}

// address is where the metadata say that a node is.
func (r *Router) address(id core.NodeID) string {
	if b := r.broker(id); b != nil {
		return b.Address(core.ListenerNodes)
	}
	return ""
}

func (r *Router) registered(node core.NodeID) (link.Registration, bool) {
	b := r.broker(node)
	if b == nil || b.Vacant {
		return link.Registration{}, false
	}
	return link.Registration{Incarnation: b.Incarnation, Start: b.Start, Token: b.Token,
		Epoch: r.view.Epoch()}, true
}

// bound says whether the metadata know a node with its data folder.
func (r *Router) bound(node *link.Hello) bool {
	b := r.broker(node.Node)
	return b != nil && b.Incarnation == node.Incarnation
}

// refuse allows replication only between data folders that this node's own metadata know. Another
// folder under the same number is another replica: it has promised nothing of what the former did.
// A folder that was given up while its node was down hears of it here, as Raft tells it nothing.
func (r *Router) refuse(peer *link.Hello) *link.Refusal {
	if v, ok := r.view.(interface{ Retired([16]byte) bool }); ok && v.Retired(peer.Incarnation) {
		reason := link.ReasonRetired
		if peer.Levels.Newest < core.LevelSafeguards {
			reason = link.ReasonIncarnation
		}
		return &link.Refusal{Reason: reason, Text: fmt.Sprintf(
			"node %d was decommissioned or replaced, so its data directory can no longer be used: to rejoin, start the node with an empty directory",
			peer.Node)}
	}
	if r.wentBack(peer) {
		return &link.Refusal{Reason: link.ReasonStart, Text: core.OldCopyText(peer.Node)}
	}
	if peer.Link == link.Control || r.bound(peer) && r.bound(&r.Peers.Self.Hello) {
		return nil
	}
	return &link.Refusal{Reason: link.ReasonRemoved,
		Text: fmt.Sprintf("according to the metadata on node %d, either that node or node %d is not a cluster member",
			r.options.Node, peer.Node)}
}
