package peer

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// syncLinks updates the control links to match the latest metadata, and reports whether the
// metadata has changed.
func (r *Router) syncLinks() bool {
	if !r.loadView() {
		return false
	}
	self := &r.Peers.Self.Hello
	var members []core.Broker
	if r.isMember(self) {
		members = r.view.Brokers()
	}
	r.clocks.setMembers(members)
	joined := self.Cluster != r.cluster
	r.cluster = self.Cluster
	for _, c := range slices.Clone(r.open) {
		// This node has joined a cluster since it sent its HELLO to the peer, and the peer is still
		// looking for a cluster. Close the connection, so that the peer reconnects and learns of
		// it.
		if joined && !c.Dialed() && c.Peer().Cluster == (link.ClusterID{}) {
			c.Close(&link.Rejection{Reason: link.ReasonReplaced,
				Text: "the node has joined a cluster; reconnect"})
		}
	}
	r.closeRejected()
	r.removeLinks(func(node core.NodeID) bool { return r.address(node) == "" })
	r.detector.SetMembers(r.otherNodes())
	r.watchMembers()
	for _, node := range r.otherNodes() {
		r.connect(node)
	}
	if len(r.links) > 0 && !r.searching() {
		for _, s := range r.seeds { // a seed may lead to the same node as a link
			r.disconnectSeed(s)
		}
	}
	return true
}

// connect creates the control link to a node if it does not exist.
func (r *Router) connect(node core.NodeID) {
	if r.controlLink(node) != nil {
		return
	}
	// If a seed connection to the node is open, reuse it instead of dialing again. The node is
	// about to start serving, and its messages must not be lost.
	var l *link.Link
	if i := slices.IndexFunc(r.seeds, func(s *seed) bool {
		return s.session() != nil && s.session().Peer().Node == node
	}); i >= 0 {
		l, r.seeds[i].link = r.seeds[i].link, nil
	} else {
		l = r.Peers.Add(link.Control, node)
	}
	r.keepLink(l, node)
}

// address returns a node's cluster address from the metadata, or "".
func (r *endpoint) address(id core.NodeID) string {
	if b := core.FindBroker(r.view.Brokers(), id); b != nil {
		return b.Address(core.ListenerNodes)
	}
	return ""
}

func (r *endpoint) registered(node core.NodeID) (link.Registration, bool) {
	b := core.FindBroker(r.view.Brokers(), node)
	if b == nil || b.Vacant {
		return link.Registration{}, false
	}
	return link.Registration{DirectoryID: b.DirectoryID, Start: b.Start, Token: b.Token,
		Epoch: r.view.Epoch()}, true
}

// isMember reports whether the metadata lists the node with this data directory.
func (r *endpoint) isMember(node *link.Hello) bool {
	b := core.FindBroker(r.view.Brokers(), node.Node)
	return b != nil && b.DirectoryID == node.DirectoryID
}

// checkPeer allows replication only between data directories that are in this node's metadata. A
// new directory under the same node ID is a different replica: it does not know which leader epochs
// the old directory promised to reject.
//
// This check is also how a node learns that it was decommissioned or replaced while it was down,
// because Raft no longer sends it anything.
func (r *endpoint) checkPeer(peer *link.Hello) *link.Rejection {
	if v, ok := r.view.(interface{ Retired([16]byte) bool }); ok && v.Retired(peer.DirectoryID) {
		return &link.Rejection{Reason: link.ReasonRetired, Text: fmt.Sprintf(
			"node %d was decommissioned or replaced, so its data directory can no longer be used: to rejoin, start the node with an empty directory",
			peer.Node)}
	}
	if r.isStaleCopy(peer) {
		return &link.Rejection{Reason: link.ReasonOldCopy, Text: core.OldCopyText(peer.Node)}
	}
	if peer.Link == link.Control || r.isMember(peer) && r.isMember(&r.Peers.Self.Hello) {
		return nil
	}
	return &link.Rejection{Reason: link.ReasonRemoved,
		Text: fmt.Sprintf("node %d refused the connection: according to its metadata, one of the two nodes (itself or node %d) is not a cluster member",
			r.options.Node, peer.Node)}
}
