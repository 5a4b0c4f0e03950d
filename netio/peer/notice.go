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
	// silent is true if the node's heartbeat has timed out, and false if it has just connected.
	silent bool
}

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
		if n := <-r.notices; n.silent {
			r.Peers.CloseSilent(n.node)
		} else {
			r.Peers.RequestRedial(n.node)
		}
	}
}
