package shard

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
)

// A leader that can't read its log for a follower or an upload hands the partition over. No client is
// waiting for such a read, so the leader first retries for corruptTransferInterval.
//
// It can't know whether its successor's disk is any better. Its wait therefore doubles each time that
// the leadership returns and its reads still fail.

// ReadsFailing transfers the leadership once the reads have failed for long enough.
func (s *replicas) ReadsFailing(slot replica.Slot, nanos int64) {
	r, now := s.bySlot[slot], s.machine.Now
	const firstWait = corruptTransferInterval
	if r.serving == nil || nanos < firstWait || !r.unreadable.due(r.assignment.Epoch, now, firstWait, firstWait) ||
		now < r.corruptTransferAt {
		return
	}
	if to := r.nextIntactVoter(); to != 0 {
		r.corruptTransferAt = now + corruptTransferInterval
		s.machine.Ports.Log.Warn("a leader cannot read its log, so it is handing the partition to another node",
			"topic", r.applied.Topic.Name, "partition", int(r.applied.Number), "node", int(to))
		r.transferLeadership(core.LeaderEpoch(r.assignment.Epoch), to, false)
	}
}

// nextIntactVoter returns a voter that could take over, or 0. It starts after this leader, so that two failing
// replicas don't pass the leadership back and forth while a third is healthy.
func (r *localReplica) nextIntactVoter() core.NodeID {
	voters := r.assignment.Voters[:r.assignment.Voters.Count()]
	first := slices.Index(voters, r.assignment.Leader) + 1
	for i := range voters {
		if node := voters[(first+i)%len(voters)]; r.canTransferTo(node) && !r.log.CorruptOn(node) {
			return node
		}
	}
	return 0
}
