package peer

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// noticesMax limits the notices that are waiting for a link thread. Further ones are dropped, which
// only slows recovery, because the links have their own timeouts and redial on their own.
const noticesMax = 4 * link.NodesMax

// notice tells a link thread what another thread has learned about a node.
type notice struct {
	node core.NodeID
	kind noticeKind
}

type noticeKind uint8

const (
	noticeConnected noticeKind = iota // the node has just connected
	noticeSilent                      // its heartbeat has timed out
	noticeTimedOut                    // a replication connection to it has timed out
)

// notifyLinkThreads sends a notice to every link thread.
func (s *shared) notifyLinkThreads(n notice) {
	for _, r := range s.Replication {
		select {
		case r.notices <- n:
		default:
		}
	}
	s.kickLinkThreads()
}

func (s *shared) kickLinkThreads() {
	for _, thread := range s.options.Mail.LinkThreads {
		thread.Kick()
	}
}

func (r *ReplicationRouter) handleNotices() {
	for range len(r.notices) {
		switch n := <-r.notices; n.kind {
		case noticeConnected:
			r.Peers.RequestRedial(n.node)
		case noticeSilent:
			r.Peers.CloseSilent(n.node)
		case noticeTimedOut:
			r.probeLinks(n.node)
		}
	}
}
