package peer

import (
	"encoding/hex"
	"log/slog"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// endpoint is the part that Router and ReplicationRouter have in common: one thread's connections,
// and the metadata that it checks them against. Each thread follows the metadata on its own.
type endpoint struct {
	// Peers receives the connections and decides when to dial.
	Peers *link.Peers
	*shared

	view  core.View
	links []*link.Link    // to the nodes in the metadata
	open  []*link.Session // oldest first
}

// shared is the state that all of a node's routers use. The fields that change have their own
// locks.
type shared struct {
	options NodesOptions
	log     *slog.Logger
	// Replication has one router for each link thread.
	Replication []*ReplicationRouter

	inboxes  []inbox // by shard
	clocks   clockMonitor
	tokens   tokenTable
	activity link.Activity
}

// init creates the endpoint's Peers, which reports to owner.
func (r *endpoint) init(s *shared, owner link.Owner) {
	o := &s.options
	r.shared = s
	r.Peers = link.NewPeers(link.Self{
		Hello: link.Hello{Node: o.Node, DirectoryID: o.DirectoryID, Start: o.Start,
			History: o.History, Recovering: o.Mail.Recovering, Name: o.ClusterName,
			Levels: link.Levels{Oldest: core.LevelFloor, Newest: core.LevelNewest},
			Shards: len(o.Mail.Shards), Credit: o.Mail.Credit},
		Registered: r.registered, Reject: r.checkPeer, Clocks: &s.clocks,
	}, owner)
}

// loadView switches to the latest metadata, and reports whether it has changed.
func (r *endpoint) loadView() bool {
	view := r.options.Mail.Members.Load()
	if view == r.view {
		return false
	}
	r.view = view
	self := &r.Peers.Self
	self.Ping.MetadataEpoch, self.Hello.Epoch = view.Epoch(), 0
	if r.isMember(&self.Hello) {
		self.Hello.Epoch = view.Epoch()
	}
	self.Hello.Levels.Oldest = requiredLevel(view)
	self.Hello.Cluster = link.ClusterID{} // stays zero while the node belongs to no cluster
	_, _ = hex.Decode(self.Hello.Cluster[:], []byte(view.ClusterID()))
	return true
}

// requiredLevel returns the feature level that a peer must support. Below core.LevelFloor that is the newest, because
// the cluster is about to be raised to it, which the previous release can't follow.
func requiredLevel(view core.View) core.Level {
	switch {
	case view.Epoch() == 0: // the node has not joined a cluster yet
		return core.LevelFloor
	case view.Level() < core.LevelFloor:
		return core.LevelNewest
	}
	return view.Level()
}

// closeRejected closes the connections that the metadata no longer allows.
func (r *endpoint) closeRejected() {
	for _, s := range slices.Clone(r.open) {
		if rejection := r.Peers.Self.Check(s.Peer()); rejection != nil {
			s.Close(rejection)
		}
	}
}

// removeLinks removes the links to the nodes for which gone returns true.
func (r *endpoint) removeLinks(gone func(core.NodeID) bool) {
	r.links = slices.DeleteFunc(r.links, func(l *link.Link) bool {
		if !gone(l.Node) {
			return false
		}
		r.Peers.Remove(l)
		return true
	})
}

// otherNodes returns the other nodes in the metadata that have a cluster address.
func (r *endpoint) otherNodes() (nodes []core.NodeID) {
	for _, b := range r.view.Brokers() {
		if b.ID != r.options.Node && b.Address(core.ListenerNodes) != "" {
			nodes = append(nodes, b.ID)
		}
	}
	return nodes
}

// findLink returns a shard's link to a node, or nil.
func (r *endpoint) findLink(shard core.ShardID, node core.NodeID) *link.Link {
	for _, l := range r.links {
		if l.Shard == shard && l.Node == node {
			return l
		}
	}
	return nil
}

// keepLink makes l a link to a node in the metadata, and has it dialed.
func (r *endpoint) keepLink(l *link.Link, node core.NodeID) {
	l.Node, l.Address = node, func() string { return r.address(node) }
	r.links = append(r.links, l)
	r.Peers.RequestRedial(node)
}

// forget removes a session from the open ones, and reports whether it was among them.
func (r *endpoint) forget(s *link.Session) bool {
	before := len(r.open)
	r.open = slices.DeleteFunc(r.open, func(other *link.Session) bool { return other == s })
	return len(r.open) < before
}
