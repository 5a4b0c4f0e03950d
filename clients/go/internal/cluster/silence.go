package cluster

import (
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// A cluster that reports its failure timeout replaces a silent leader after that time, and the client keeps
// pace. It watches each broker as a whole, so that one PING serves all connections to it. Silence is counted in
// ticks, because a pause of this process is not the broker's fault.
const (
	// The reported timeout is clamped to this range.
	failureTimeoutMin, failureTimeoutMax = 80 * time.Millisecond, time.Second

	ticksPerTimeout = 4

	// A broker is pinged after this many ticks of silence, and suspected after a whole timeout.
	pingTicks, suspectTicks = ticksPerTimeout / 2, ticksPerTimeout
)

// hearing is the state of a connection at the last tick.
type hearing struct {
	activity uint64
	ticks    int // since the last activity
}

// silence is the state of a broker that has sent nothing while requests or subscriptions were waiting.
type silence struct {
	ticks   int
	demoted bool // it has lost a partition to another broker in that time
}

// FailureTimeout returns the cluster's failure timeout, or 0 if it does not report one.
func (c *Cluster) FailureTimeout() time.Duration { return time.Duration(c.failureTimeout.Load()) }

// learnTimeoutLocked applies the failure timeout of a METADATA response, and starts watching the brokers.
func (c *Cluster) learnTimeoutLocked(m *proto.MetadataResponse) {
	timeout := time.Duration(m.FailureTimeoutMs) * time.Millisecond
	if timeout > 0 {
		timeout = min(max(timeout, failureTimeoutMin), failureTimeoutMax)
	}
	c.failureTimeout.Store(int64(timeout))
	if timeout > 0 && !c.watching && !c.closed {
		c.watching = true
		c.goroutines.Go(c.watchBrokers)
	}
}

// watchBrokers counts the brokers' silence until the client is closed.
func (c *Cluster) watchBrokers() {
	timer := time.NewTimer(c.FailureTimeout() / ticksPerTimeout)
	defer timer.Stop()
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-timer.C:
		}
		c.mu.Lock()
		timeout := c.FailureTimeout()
		if timeout > 0 && len(c.brokers) > 1 {
			c.countSilenceLocked()
		} else {
			timeout = failureTimeoutMax
			clear(c.silences)
		}
		c.mu.Unlock()
		timer.Reset(timeout / ticksPerTimeout)
	}
}

// countSilenceLocked counts one tick. It pings a silent broker on the waiting connection that has been silent
// longest, so the pings also keep each of those from looking stalled.
func (c *Cluster) countSilenceLocked() {
	heard, quietest := map[uint32]bool{}, map[uint32]*conn.Conn{}
	for live, h := range c.conns {
		node := live.Hello.NodeID
		h.ticks++
		if activity := live.Activity(); activity != h.activity {
			*h, heard[node] = hearing{activity: activity}, true
		}
		if other := quietest[node]; live.Waiting() && (other == nil || h.ticks > c.conns[other].ticks) {
			quietest[node] = live
		}
	}
	for node := range c.silences {
		if heard[node] || quietest[node] == nil {
			delete(c.silences, node)
		}
	}
	for node, live := range quietest {
		if heard[node] {
			continue
		}
		s := c.silences[node]
		s.ticks++
		c.silences[node] = s
		if s.ticks == pingTicks {
			live.Ping()
		}
		if s.ticks >= suspectTicks {
			c.startPollingLocked(node)
		}
	}
}

// demoteLocked records that a broker has lost a partition.
func (c *Cluster) demoteLocked(node uint32) {
	if c.watching {
		s := c.silences[node]
		s.demoted = true
		c.silences[node] = s
	}
}

// silentLocked reports whether a broker has been silent for the failure timeout, and still is.
func (c *Cluster) silentLocked(node uint32) bool {
	if c.silences[node].ticks < suspectTicks {
		return false
	}
	for live, h := range c.conns {
		if live.Hello.NodeID == node && live.Activity() != h.activity {
			return false
		}
	}
	return true
}

// replacedLocked reports whether the cluster has replaced a silent broker as the leader of all known partitions.
// Silence alone proves nothing after so short a time: the broker or the link may only be slow.
func (c *Cluster) replacedLocked(node uint32) bool {
	return c.silences[node].demoted && c.silentLocked(node) && !c.leadsLocked(node, 0)
}
