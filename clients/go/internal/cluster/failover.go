package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// A dead or partitioned leader cannot name its successor. While a broker is suspected, the client
// therefore polls the others for metadata changes. That takes one small request, however many
// partitions are waiting, and none of them has to wait out its backoff.
const (
	// suspectFor is how long polling continues after the suspect's last failure.
	suspectFor = 3 * time.Second

	// The interval between polls starts at pollMin and grows with the outage, up to pollMax.
	pollMin, pollMax = 25 * time.Millisecond, time.Second

	// pollWait is how long a broker may take before the next one is asked.
	pollWait = time.Second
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

// Suspect records that a broker is unresponsive or no longer leads a partition as expected.
func (c *Cluster) Suspect(node uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.suspectLocked(node)
}

func (c *Cluster) suspectLocked(node uint32) {
	if node != 0 && len(c.brokers) > 1 {
		c.startPollingLocked(node)
		c.suspects[node] = time.Now()
	}
}

// checkElsewhere asks another broker once whether a broker's metadata is out of date.
func (c *Cluster) checkElsewhere(node uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.brokers) > 1 {
		c.startPollingLocked(node)
	}
}

// startPollingLocked starts polling about a broker, unless that is in progress.
func (c *Cluster) startPollingLocked(node uint32) {
	if _, polled := c.suspects[node]; !polled && !c.closed {
		c.suspects[node] = time.Time{}
		c.goroutines.Go(func() { c.pollAbout(node) })
	}
}

// pollAbout polls the other brokers until the suspect leads no replicated partition, or is not
// silent and has not failed for a while.
func (c *Cluster) pollAbout(node uint32) {
	for began := time.Now(); ; {
		responded := c.poll(node)
		c.mu.Lock()
		deposed := responded && !c.leadsLocked(node, 2)
		replaced := deposed && c.replacedLocked(node)
		over := deposed || c.closed || !c.silentLocked(node) && time.Since(c.suspects[node]) > suspectFor
		if over {
			delete(c.suspects, node)
		}
		var stalled []*conn.Conn
		for live := range c.conns {
			if deposed && live.Hello.NodeID == node && (replaced || live.Stalled()) {
				stalled = append(stalled, live)
			}
		}
		c.mu.Unlock()
		for _, live := range stalled {
			live.GiveUp() // its pending requests are retried on the new leaders
		}
		if over {
			return
		}
		_ = sleep(c.ctx, min(max(time.Since(began)/16, pollMin), pollMax))
	}
}

// leadsLocked reports whether a broker leads a known partition with at least the given number of replicas.
func (c *Cluster) leadsLocked(node uint32, replicasMin int) bool {
	for _, t := range c.topics {
		if slices.ContainsFunc(t.Partitions, func(p Partition) bool {
			return p.Leader == node && len(p.Replicas) >= replicasMin
		}) {
			return true
		}
	}
	return false
}

// poll refreshes the known topics from another broker and reports whether it succeeded.
func (c *Cluster) poll(suspect uint32) bool {
	ctx, cancel := context.WithTimeout(c.ctx, pollWait)
	defer cancel()
	live, _ := first(ctx, c.witnesses(suspect))
	if live == nil || live.Hello.NodeID == suspect {
		return false
	}
	request := &proto.MetadataRequest{Selection: proto.TopicSelectionIDs}
	response, err := conn.Call[proto.MetadataResponse](ctx, live, request)
	if err != nil {
		return false
	}
	request = &proto.MetadataRequest{Selection: proto.TopicSelectionIDs}
	c.mu.Lock()
	if response.MetadataEpoch >= c.epoch {
		c.learnTimeoutLocked(response)
	}
	for _, t := range c.topics {
		if t.Epoch < response.MetadataEpoch {
			request.IDs = append(request.IDs, t.ID)
		}
	}
	c.mu.Unlock()
	for more := len(request.IDs) > 0; more; more = len(request.Cursor) > 0 {
		if response, err = conn.Call[proto.MetadataResponse](ctx, live, request); err != nil {
			return false
		}
		c.Learn(response)
		request.Cursor = response.Cursor
	}
	return true
}

// witnesses returns the links on which to ask about a suspect, in random order. Brokers that don't respond come
// last, and so do seeds, which may lead to the suspect under another name. A suspect that responds takes its
// turn, because the only broker that has rejected nothing may be one that is cut off from the others.
func (c *Cluster) witnesses(suspect uint32) []*Link {
	var trusted, doubtful []*Link
	for _, l := range c.candidates() {
		live := l.Current()
		c.mu.Lock()
		_, suspected := c.suspects[l.node]
		unresponsive := c.silentLocked(l.node) || suspected && (live == nil || live.Stalled())
		c.mu.Unlock()
		switch {
		case l.node == suspect:
		case l.node == 0 || unresponsive:
			doubtful = append(doubtful, l)
		default:
			trusted = append(trusted, l)
		}
	}
	return append(trusted, doubtful...)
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
