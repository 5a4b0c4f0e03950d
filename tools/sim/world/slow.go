package world

import "log/slog"

// blameTime is how long after a slowdown a node may still conclude that it is slow.
const blameTime = 10e9

// slowness is what a node's faults and its log say about its speed.
type slowness struct {
	Lag         int64  // added to the network delay to and from the node
	LossPercent int    // of the packets between this node and the others
	SlowCause   string // as the process has logged it; empty while it counts as healthy
	blamedUntil int64
}

// Blame records that a fault makes this node slower than the others for a while.
func (n *Node) Blame(lasts int64) { n.blamedUntil = max(n.blamedUntil, n.Monotonic()+lasts+blameTime) }

// checkVerdict checks that a healthy node never reports that it is slow. Only that report demotes a node.
func (n *Node) checkVerdict(r slog.Record) {
	switch r.Message {
	case "this node is no longer slow":
		n.SlowCause = ""
	case "this node is much slower than the other nodes":
		var attrs []slog.Attr
		r.Attrs(func(a slog.Attr) bool {
			if attrs = append(attrs, a); a.Key == "cause" {
				n.SlowCause = a.Value.String()
			}
			return true
		})
		if n.Monotonic() > n.blamedUntil {
			n.World.Fail("%v is as healthy as the others, but reports that it is slow: %v", n, attrs)
		}
	}
}
