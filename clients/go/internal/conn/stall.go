package conn

import (
	"errors"
	"time"
)

// In a cluster, a silent broker loses its leadership long before the keepalive times out.
const (
	// probeAfter is how long a broker in a cluster may be silent before it is pinged.
	probeAfter = 700 * time.Millisecond

	// stalledAfter is how long it may be silent before other brokers are asked for the leaders.
	stalledAfter = 1800 * time.Millisecond
)

// Failover gives a connection access to the state of the rest of the cluster.
type Failover interface {
	Several() bool
	Suspect(node uint32)
}

// noteSilence is called by the watchdog with the time since the last activity.
func (c *Conn) noteSilence(silent time.Duration, now time.Time) {
	others := c.options.Failover
	probed := silent >= probeAfter && others != nil && others.Several()
	c.stalled.Store(probed && silent >= stalledAfter)
	if probed {
		c.ping(now)
	}
	if c.Stalled() {
		others.Suspect(c.Hello.NodeID)
	}
}

// Stalled reports whether the broker is one of several and is not responding, even to PING.
func (c *Conn) Stalled() bool { return c.stalled.Load() }

// GiveUp ends a stalled connection as if it had broken.
func (c *Conn) GiveUp() {
	c.fail(c.disconnected(errors.New("the broker stopped responding while other brokers are reachable")))
}
