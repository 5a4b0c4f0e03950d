package peer

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// cutLinkTicks is how long a node must be reachable only through others before its link is reported. The others can
// still hear a failed node for link.HeartbeatTimeout, and their pings take a moment to say that they don't.
const cutLinkTicks = int((link.HeartbeatTimeout + link.HeartbeatTimeout/2) / link.PingInterval)

// reportCutLinks publishes and logs the nodes that are up, but that this node can't reach or replicate to. It runs
// on every tick.
func (r *Router) reportCutLinks() {
	var cut []core.NodeID
	for _, l := range r.links {
		// A node that replaces a lost data directory counts as silent until it is registered, although it is connected.
		if _, registered := r.registered(l.Node); !registered || r.detour(l.Node) == nil {
			delete(r.detourTicks, l.Node)
		} else if r.detourTicks[l.Node]++; r.detourTicks[l.Node] >= cutLinkTicks {
			cut = append(cut, l.Node)
		}
	}
	cut = append(cut, r.stalled...)
	slices.Sort(cut)
	cut = slices.Compact(cut)
	failures := &r.options.Mail.Members.Failures
	before := failures.CutLinks()
	if slices.Equal(cut, before) {
		return
	}
	for _, node := range cut {
		if !slices.Contains(before, node) {
			r.log.Warn("this node cannot reach another node that is up; check the network between them", "peer", int(node),
				"replication_only", slices.Contains(r.stalled, node))
		}
	}
	failures.SetCutLinks(cut)
}
