package peer

import (
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// Replication links can hang while the control links work, for example if the network drops large packets. The
// link threads report which links work, and the control thread counts the time since then. It therefore also
// notices a link thread that hangs.

// stalledTicks is how long a replication link gets to connect and return its probe, while the node responds on the
// control link. That takes three round trips, and each may lose a packet.
const stalledTicks = int(2 * time.Second / link.PingInterval)

// linkWaits holds, for one link thread, the ticks since all of its links to a node last worked.
type linkWaits struct {
	mu    sync.Mutex
	ticks map[core.NodeID]int
}

func (w *linkWaits) reset(node core.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.ticks, node)
}

// add returns the new total.
func (w *linkWaits) add(node core.NodeID, ticks int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ticks[node] += ticks
	return w.ticks[node]
}

// reportWorkingLinks runs on every tick of a link thread.
func (r *ReplicationRouter) reportWorkingLinks() {
	for _, b := range r.view.Brokers() {
		if !slices.ContainsFunc(r.links, func(l *link.Link) bool {
			return l.Node == b.ID && (l.Session() == nil || !l.Session().Works())
		}) {
			r.waits.reset(b.ID)
		}
	}
}

// probeLinks is called after a connection to a node has timed out. The other connections may work only because they
// have carried no large packet lately. Those to other nodes are not doubted, because a probe can be late on a busy link.
func (r *ReplicationRouter) probeLinks(timedOut core.NodeID) {
	for _, s := range r.open {
		if s.Peer().Node == timedOut {
			s.Doubt()
		} else {
			s.Probe()
		}
	}
}

// findStalledLinks tells the detector about the nodes whose replication links don't work. It runs on every tick.
func (r *Router) findStalledLinks() {
	r.stalled = r.stalled[:0]
	now := r.options.Clock.Monotonic()
	for _, l := range r.links {
		c := r.controlConnection(l.Node)
		responds := c != nil && r.Peers.Liveness.Alive(l.Node, now) && r.replicatesWith(c.Peer())
		// The count only pauses while a node is away, because large packets can break its control links too.
		passed, longest := 0, 0
		if responds {
			passed = 1
		}
		for _, thread := range r.Replication {
			longest = max(longest, thread.waits.add(l.Node, passed))
		}
		stalled := longest >= stalledTicks
		r.detector.SetStalled(l.Node, stalled && r.detects()) // otherwise Beat would never withdraw the verdict
		if stalled && responds {
			r.stalled = append(r.stalled, l.Node)
		}
	}
}

// replicatesWith reports whether the replication links to a node are expected to work, and are probed.
func (r *Router) replicatesWith(peer *link.Hello) bool {
	self := &r.Peers.Self.Hello
	return r.isMember(self) && r.isMember(peer) && !self.Recovering && !peer.Recovering
}
