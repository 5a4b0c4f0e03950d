package conn

import (
	"errors"
	"time"
)

// In a cluster a silent broker has lost its partitions long before the keepalive gives it up.
const (
	// probeAfter is the silence after which one of several brokers is asked whether it lives.
	probeAfter = 700 * time.Millisecond

	// stalledAfter is the silence after which the others are asked who leads.
	stalledAfter = 1800 * time.Millisecond
)

// Failover knows of other brokers than a connection's own.
type Failover interface {
	Several() bool
	Suspect(node uint32)
}

// noteSilence is told by the watch for how long nothing was heard.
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

// Stalled says that the broker is one of several and does not even answer a PING.
func (c *Conn) Stalled() bool { return c.stalled.Load() }

// GiveUp ends a stalled connection as if it had broken.
func (c *Conn) GiveUp() {
	c.fail(c.disconnected(errors.New("the broker stopped responding while other brokers are reachable")))
}
