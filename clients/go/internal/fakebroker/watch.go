package fakebroker

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// SetSilent sets the nodes that the responses to watches list as silent.
func (c *Cluster) SetSilent(nodes ...uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.silent = nodes
}

// watch responds to a METADATA request once a leader has changed, or after a second.
func (s *session) watch(id uint64, r *proto.MetadataRequest) {
	c := s.cluster
	c.mu.Lock()
	same, moved := c.leadersEpoch <= r.WatchEpoch, c.moved
	c.mu.Unlock()
	if same {
		select {
		case <-moved:
		case <-time.After(time.Second):
		case <-s.ctx.Done():
			return
		}
	}
	c.mu.Lock()
	m := c.metadata(r)
	m.SameLeaders, m.SilentNodes = c.leadersEpoch <= r.WatchEpoch, c.silent
	c.mu.Unlock()
	s.send(id, 0, m)
}
