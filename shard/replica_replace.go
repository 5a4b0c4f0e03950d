package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// replaceRetryDelay is the delay after a failed attempt to quarantine a replica.
const replaceRetryDelay = int64(30 * time.Second)

// awaitReplacement makes a corrupt replica start over as soon as a leader allows it (ADR 14). It withdraws that
// request if the latest attempt to open the replica has failed for another reason.
func (u *unopenedReplica) awaitReplacement() {
	r := u.replica
	if u.log.Replaceable() {
		r.replicas.replicator.AwaitReplacement(r.applied.ID, u.replace)
	} else if r.machine().clustered() {
		r.replicas.replicator.AwaitReplacement(r.applied.ID, nil)
	}
}

// replace quarantines the files. The new replica takes its promise from the metadata, so the metadata must
// have the leader's epoch, and the old replica must not have promised a later one.
func (u *unopenedReplica) replace(leader core.NodeID, epoch core.Term) {
	m, a := u.replica.machine(), &u.replica.assignment
	if u.busy || m.Now < u.replaceAt || m.Stopping || a.Leader != leader || a.Epoch != epoch ||
		epoch < u.log.Corrupt.Promised {
		return
	}
	u.busy = true
	m.Store.QuarantineReplica(u.log.Corrupt, u.quarantined)
}

// quarantined creates the new replica.
func (u *unopenedReplica) quarantined(to string, err error) {
	s, m, p := u.replica.replicas, u.replica.machine(), u.replica.applied
	if err != nil {
		u.busy, u.replaceAt = false, m.Now+replaceRetryDelay
		m.Ports.Log.Warn("cannot replace a replica that cannot be opened; will retry",
			"topic", p.Topic.Name, "partition", int(p.Number), "error", err)
		return
	}
	m.Ports.Log.Error("quarantined a replica that cannot be opened; it will be copied from its leader",
		"topic", p.Topic.Name, "partition", int(p.Number), "to", to, "error", p.Unavailable)
	if u.replica.removed || m.Stopping {
		return
	}
	u.replica.remove()
	r := s.add(Placement{Topic: p.Topic, Number: p.Number})
	owner := r.newLogOwner()
	r.begin(m.Store.CreateReplacement(u.log.Corrupt, r.logOptions(), owner), owner)
	r.assignLeader(u.replica.assignment)
}
