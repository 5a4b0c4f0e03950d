package conn

import (
	"errors"
	"time"
)

// In a cluster, a silent broker loses its leadership long before the keepalive times out. These limits apply to
// each connection. If the cluster reports its failure timeout, a broker that is silent on all of them is found sooner.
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

// Activity returns a number that changes whenever the broker shows that it is alive.
func (c *Conn) Activity() uint64 { return c.activity.Load() }

// Waiting reports whether a request, a subscription or a PING is waiting for the broker.
func (c *Conn) Waiting() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err == nil && (c.pinged || len(c.waiting)+len(c.pending)+len(c.pushes) > 0)
}

// Ping sends a PING, unless one is in flight.
func (c *Conn) Ping() { c.ping(time.Now()) }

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

// GiveUp ends a connection to a silent broker as if it had broken.
func (c *Conn) GiveUp() {
	c.fail(c.disconnected(errors.New("the broker stopped responding while other brokers are reachable")))
}
