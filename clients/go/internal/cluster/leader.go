package cluster

import (
	"context"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
)

// Several reports whether the cluster is known to have more than one broker.
func (c *Cluster) Several() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.brokers) > 1
}

// MayBeSeveral is like Several, but goes by the number of seeds until a broker has listed the others.
func (c *Cluster) MayBeSeveral() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.brokers) > 1 || len(c.brokers) == 0 && len(c.seeds) > 1
}

// hurryLocked ends the reconnect backoff of a broker that has just become a leader, and so is up again.
func (c *Cluster) hurryLocked(node uint32) {
	for _, role := range []Role{RoleProduce, RoleConsume, RoleMember} {
		if l := c.links[linkKey{role: role, node: node}]; l != nil {
			go l.hurry() // a link takes its own lock before the cluster's
		}
	}
}

// Moved returns a channel that is closed at the next leader change of a known partition.
func (c *Cluster) Moved() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.moved
}

func (c *Cluster) announceMoveLocked() {
	close(c.moved)
	c.moved = make(chan struct{})
}

// Leader returns the connection to a partition leader. It stops waiting if leaders change, so that
// the caller can look up the leader again. In a cluster, the caller handles backoff, so that it
// checks the metadata between attempts.
func (c *Cluster) Leader(ctx context.Context, role Role, node uint32) (*conn.Conn, error) {
	l := c.Link(role, node)
	if l.Current() == nil && c.Several() {
		l.hurry()
	}
	return l.get(ctx, c.Moved())
}

var errMoved = conn.Reword("pulsemq: a partition leader changed while the client was connecting",
	ErrUnreachable)
