package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// replaceRetryDelay is the delay after a failed attempt to quarantine a replica.
const replaceRetryDelay = int64(30 * time.Second)

// replacement replaces a replica that could not be opened with an empty one. See ADR 14.
type replacement struct {
	old     *localReplica
	files   *segment.CorruptReplica
	busy    bool
	retryAt int64 // monotonic
}

// awaitReplacement makes a corrupt replica start over as soon as a leader allows it.
func (r *localReplica) awaitReplacement(files *segment.CorruptReplica) {
	r.replicas.replicator.AwaitReplacement(r.applied.ID, (&replacement{old: r, files: files}).start)
}

// start quarantines the files. The new replica takes its promise from the metadata, so the metadata must
// have the leader's epoch, and the old replica must not have promised a later one.
func (c *replacement) start(leader core.NodeID, epoch core.Term) {
	m, a := c.old.machine(), &c.old.assignment
	if c.busy || m.Now < c.retryAt || m.Stopping || a.Leader != leader || a.Epoch != epoch ||
		epoch < c.files.Promised {
		return
	}
	c.busy = true
	m.Store.QuarantineReplica(c.files, c.quarantined)
}

// quarantined creates the new replica.
func (c *replacement) quarantined(to string, err error) {
	s, m, p := c.old.replicas, c.old.machine(), c.old.applied
	if err != nil {
		c.busy, c.retryAt = false, m.Now+replaceRetryDelay
		m.Ports.Log.Warn("cannot replace a replica that cannot be opened; will retry",
			"topic", p.Topic.Name, "partition", int(p.Number), "error", err)
		return
	}
	m.Ports.Log.Error("quarantined a replica that cannot be opened; it will be copied from its leader",
		"topic", p.Topic.Name, "partition", int(p.Number), "to", to, "error", p.Unavailable)
	if c.old.removed || m.Stopping {
		return
	}
	c.old.remove()
	r := s.add(Placement{Topic: p.Topic, Number: p.Number})
	owner := r.newLogOwner()
	r.begin(m.Store.CreateReplacement(c.files, r.logOptions(), owner), owner)
	r.assignLeader(c.old.assignment)
}
