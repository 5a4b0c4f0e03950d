package peer

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// bootstrapAloneTicks is how long a node with no data and no seeds but itself waits before it
	// bootstraps a cluster. The node may be the replacement for a member of an existing cluster,
	// and the wait gives that cluster time to dial it.
	bootstrapAloneTicks = 30

	// searchTicks is how long a member must be unreachable before this node tries the seeds.
	searchTicks = 20

	// unknownNodeRetryTicks is how long to wait before redialing a seed address at which an unknown
	// node with no data responded.
	unknownNodeRetryTicks = 100
)

// seed is an address from cluster.seeds.
type seed struct {
	address string
	link    *link.Link  // nil while the seed is not being dialed
	self    bool        // the address leads back to this node
	node    core.NodeID // the member that was found there, while it stays connected
	retryAt int         // tick
}

func (s *seed) session() *link.Session {
	if s.link == nil {
		return nil
	}
	return s.link.Session()
}

// dialSeed creates a link that keeps dialing the seed address. It removes the link if the address
// turns out to be this node's own.
func (r *Router) dialSeed(s *seed) {
	switch {
	case s.self:
	case s.link == nil:
		s.link = r.Peers.Add(link.Control, 0)
		s.link.Address = func() string { return s.address }
	case failedWith(s.link, link.ReasonSelf):
		s.self = true
		r.disconnectSeed(s)
	}
}

func (r *Router) disconnectSeed(s *seed) {
	if s.link != nil {
		r.Peers.Remove(s.link)
		s.link = nil
	}
}

func failedWith(l *link.Link, reason link.Reason) bool {
	var rejection *link.Rejection
	return errors.As(l.Err(), &rejection) && rejection.Reason == reason
}

// findCluster decides whether a node without a cluster joins one or bootstraps one.
func (r *Router) findCluster() {
	here, all, lowest := len(r.seeds) == 0, true, true
	var others []byte
	for _, s := range r.seeds {
		r.dialSeed(s)
		session := s.session()
		switch {
		case s.self:
			here = true
		case session == nil:
			all = false
		case session.Peer().Cluster != link.ClusterID{}:
			r.notifyMetadata(&mail.Message{Kind: mail.MessageJoin})
			return
		default:
			lowest = lowest && r.options.Node < session.Peer().Node
			others = binary.BigEndian.AppendUint32(others, uint32(session.Peer().Node))
		}
	}
	if others == nil && (r.ticks < bootstrapAloneTicks || r.admissionDeadline != 0) {
		return
	}
	if here && all && lowest {
		r.notifyMetadata(&mail.Message{Kind: mail.MessageBootstrap, Body: others})
	}
}

// searching reports whether some member has been unreachable at its registered address for a while.
func (r *Router) searching() bool { return r.ticks-r.connectedAt >= searchTicks }

// findMembers dials the seed addresses to find members that are unreachable at their registered
// address. A node that has moved needs only one connection to register its new address. The other
// links then connect to that address.
func (r *Router) findMembers() {
	for _, s := range r.seeds {
		if l := r.controlLink(s.node); l == nil || l.Session() == nil {
			s.node = 0
		}
		switch session := s.session(); {
		case !r.searching():
			r.disconnectSeed(s)
		case session != nil:
			r.handleSeedConnected(s, session.Peer())
		case s.node != 0 || r.ticks < s.retryAt || r.hasLinkTo(s.address):
			r.disconnectSeed(s)
		default:
			r.dialSeed(s)
		}
	}
}

// hasLinkTo reports whether a member's link already covers the address. Dialing it as a seed too
// would displace that link's connection.
func (r *Router) hasLinkTo(address string) bool {
	return slices.ContainsFunc(r.links, func(l *link.Link) bool {
		moved := slices.ContainsFunc(r.seeds, func(s *seed) bool { return s.node == l.Node })
		return r.address(l.Node) == address && !moved && !failedWith(l, link.ReasonNode)
	})
}

// handleSeedConnected handles an open connection to a seed address. If the peer is a known member,
// the connection becomes the control link to it. If the peer joined the cluster while this node was
// away, the connection stays open as a seed connection.
func (r *Router) handleSeedConnected(s *seed, peer *link.Hello) {
	if old := r.controlLink(peer.Node); old != nil {
		r.Peers.Remove(old)
		r.links = slices.DeleteFunc(r.links, func(l *link.Link) bool { return l == old })
		s.node = peer.Node
		r.connect(peer.Node)
	} else if peer.Cluster != r.cluster {
		r.disconnectSeed(s) // before the first ping, which the peer would take as an invitation to join
		s.retryAt = r.ticks + unknownNodeRetryTicks
	}
}

func (r *Router) controlLink(node core.NodeID) *link.Link { return r.findLink(link.Control, node) }
