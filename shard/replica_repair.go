package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// corruptCheckInterval is how often leaders check their logs for corruption.
	corruptCheckInterval = int64(time.Second)
	// corruptTransferInterval is how often a leader with a corrupt log tries to transfer its
	// leadership. Each attempt delays the partition's requests.
	corruptTransferInterval = int64(10 * time.Second)
)

// transferCorrupt transfers leadership of the partitions whose logs are corrupt here. Consumers
// then read from the new leader, and this replica repairs its log with a copy.
func (s *replicas) transferCorrupt() {
	now := s.machine.Now
	if now < s.corruptCheckAt || !s.machine.SawUnreadable && !s.machine.Store.HasSeenCorruption() {
		return
	}
	s.corruptCheckAt = now + corruptCheckInterval
	for _, r := range s.bySlot {
		if r != nil && r.serving != nil {
			r.transferIfCorrupt()
		}
	}
}

func (r *localReplica) corrupt() bool { return r.log.CorruptOn(r.machine().Options.Rules.Node) }

func (r *localReplica) transferIfCorrupt() {
	now := r.machine().Now
	if now < r.corruptTransferAt || !r.serving.Unreadable && !r.corrupt() {
		return
	}
	intact := func(node core.NodeID) bool { return r.canTransferTo(node) && !r.log.CorruptOn(node) }
	if i := slices.IndexFunc(r.assignment.Voters[:], intact); i >= 0 {
		r.corruptTransferAt = now + corruptTransferInterval
		r.transferLeadership(core.LeaderEpoch(r.assignment.Epoch), r.assignment.Voters[i])
	}
}
