package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// A leader that is dead or cut off cannot say who follows it. So while a broker is suspected, the
// others are asked whether the metadata have changed. That is one small request for the client,
// however many partitions wait, and none of them has to sit out its back-off.
const (
	// suspectFor is how long after the last sign of trouble the others are asked.
	suspectFor = 3 * time.Second

	// pollMin is the pause between two questions at first. It grows with the outage, to pollMax.
	pollMin, pollMax = 25 * time.Millisecond, time.Second

	// pollWait is how long a broker may take before the next one is asked.
	pollWait = time.Second
)

// Several says whether the cluster is known to have more than one broker.
func (c *Cluster) Several() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.brokers) > 1
}

// Suspect says that a broker does not answer, or does not lead what it is known to lead.
func (c *Cluster) Suspect(node uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.suspectLocked(node)
}

func (c *Cluster) suspectLocked(node uint32) {
	if c.closed || node == 0 || len(c.brokers) < 2 {
		return
	}
	if _, polled := c.suspects[node]; !polled {
		c.goroutines.Go(func() { c.pollAbout(node) })
	}
	c.suspects[node] = time.Now()
}

// pollAbout asks the other brokers until a suspect leads nothing that could go elsewhere, or has
// given no trouble for a while.
func (c *Cluster) pollAbout(node uint32) {
	for began := time.Now(); ; {
		answered := c.poll(node)
		c.mu.Lock()
		deposed := answered && !c.leadsLocked(node)
		over := deposed || c.closed || time.Since(c.suspects[node]) > suspectFor
		if over {
			delete(c.suspects, node)
		}
		var stalled []*conn.Conn
		for live := range c.conns {
			if deposed && live.Hello.NodeID == node && live.Stalled() {
				stalled = append(stalled, live)
			}
		}
		c.mu.Unlock()
		for _, live := range stalled {
			live.GiveUp() // what waits there is sent to the new leaders
		}
		if over {
			return
		}
		_ = sleep(c.ctx, min(max(time.Since(began)/16, pollMin), pollMax))
	}
}

// leadsLocked says whether a broker leads a known partition that has other replicas.
func (c *Cluster) leadsLocked(node uint32) bool {
	for _, t := range c.topics {
		if slices.ContainsFunc(t.Partitions, func(p Partition) bool {
			return p.Leader == node && len(p.Replicas) > 1
		}) {
			return true
		}
	}
	return false
}

// poll brings the known topics up to date at another broker, and says whether that has worked.
func (c *Cluster) poll(suspect uint32) bool {
	ctx, cancel := context.WithTimeout(c.ctx, pollWait)
	defer cancel()
	live, _ := first(ctx, slices.DeleteFunc(c.candidates(), func(l *Link) bool {
		return l.node == suspect
	}))
	if live == nil || live.Hello.NodeID == suspect {
		return false
	}
	request := &proto.MetadataRequest{Selection: proto.TopicSelectionIDs}
	answer, err := conn.Call[proto.MetadataResponse](ctx, live, request)
	if err != nil {
		return false
	}
	request = &proto.MetadataRequest{Selection: proto.TopicSelectionIDs}
	c.mu.Lock()
	for _, t := range c.topics {
		if t.Epoch < answer.MetadataEpoch {
			request.IDs = append(request.IDs, t.ID)
		}
	}
	c.mu.Unlock()
	for more := len(request.IDs) > 0; more; more = len(request.Cursor) > 0 {
		if answer, err = conn.Call[proto.MetadataResponse](ctx, live, request); err != nil {
			return false
		}
		c.Learn(answer)
		request.Cursor = answer.Cursor
	}
	return true
}

// Moved is closed when the metadata next show another leader of a known partition.
func (c *Cluster) Moved() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.moved
}

// Leader is the connection to a broker that leads partitions. It does not wait for one any longer
// when leaders have changed: the caller looks anew. In a cluster the caller does the backing off,
// so that it looks at the metadata between two tries.
func (c *Cluster) Leader(ctx context.Context, role Role, node uint32) (*conn.Conn, error) {
	l := c.Link(role, node)
	if l.Current() == nil && c.Several() {
		l.hurry()
	}
	return l.get(ctx, c.Moved())
}

var errMoved = conn.Reword("pulsemq: a partition leader changed while the client was connecting",
	ErrUnreachable)
