package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/cluster/replica"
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

// offerMissing makes the followers that have records which the bucket lacks ask for the leadership. A
// new leader uploads those records at once. A follower waits for one check in each epoch, which gives
// that epoch's leader the time to do the same. Two followers that both fail to upload the records take
// turns less and less often.
func (s *replicas) offerMissing() {
	m := s.machine
	interval := int64(m.Options.Remote.CheckInterval)
	if m.Now < s.missingCheckAt || !m.BucketUsable() {
		return
	}
	s.missingCheckAt = m.Now + interval
	for _, r := range s.bySlot {
		if r == nil || r.log == nil || r.isAssignedLeader() || !r.applied.Tiered() {
			continue
		}
		if !r.applied.Log.HasMissingRecords() {
			r.missingOffer = handoverBackoff{}
		} else if epoch := r.assignment.Epoch; r.missingOffer.due(epoch, m.Now, interval, 0) {
			s.queueReport(controller.Report{Kind: controller.ReportHasMissing, Partition: r.applied.ID,
				Epoch: core.LeaderEpoch(epoch)})
		}
	}
}

func (r *localReplica) corrupt() bool { return r.log.CorruptOn(r.machine().Options.Rules.Node) }

func (r *localReplica) lostState() bool { return r.applied.Log.HasLostState() }

func (r *localReplica) awaitsWholeState() bool {
	return r.log.State().IsLeader() && r.log.AwaitsWholeState()
}

func (r *localReplica) transferIfCorrupt() {
	if r.corrupt() {
		r.log.CompareLosses()
	}
	if r.serving.Unreadable || r.corrupt() {
		r.transferToHealthier(corruptTransferInterval)
	}
}

// handOverLostState runs instead of serve while another voter may have the state that this one has lost.
// The first successor may have lost state too. If the leadership returns, the next attempt waits for
// the followers' reports.
func (r *localReplica) handOverLostState() {
	if r.handOverEpoch != r.assignment.Epoch {
		r.handOverEpoch = r.assignment.Epoch
		r.machine().Ports.Log.Warn("a corrupt replica is waiting for a healthy one to take over",
			"topic", r.applied.Topic.Name, "partition", int(r.applied.Number))
	}
	r.transferToHealthier(int64(replica.CorruptionReportDelay))
}

// transferToHealthier transfers leadership to an intact voter. A leader that has lost state also accepts
// one that has lost only records. The last choice is a voter that has lost fewer records. The next attempt
// must wait for the given delay.
func (r *localReplica) transferToHealthier(delay int64) {
	now, voters := r.machine().Now, r.assignment.Voters[:]
	if now < r.corruptTransferAt {
		return
	}
	i := slices.IndexFunc(voters, func(node core.NodeID) bool { return r.canTransferTo(node) && !r.log.CorruptOn(node) })
	if i < 0 && r.lostState() {
		i = slices.IndexFunc(voters, func(node core.NodeID) bool { return r.canTransferTo(node) && !r.log.LostStateOn(node) })
	}
	if i < 0 {
		i = slices.IndexFunc(voters, func(node core.NodeID) bool {
			return r.canTransferTo(node) && r.log.LacksLessOn(node) && (r.lostState() || !r.log.LostStateOn(node))
		})
	}
	if i >= 0 {
		r.corruptTransferAt = now + delay
		r.transferLeadership(core.LeaderEpoch(r.assignment.Epoch), voters[i], false)
	}
}
