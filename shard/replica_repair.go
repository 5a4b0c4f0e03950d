package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// damageLookEvery is how often leaders check their logs for corruption.
	damageLookEvery = int64(time.Second)
	// damageYieldEvery is the interval between a leader's handoff attempts, each of which delays
	// its requests.
	damageYieldEvery = int64(10 * time.Second)
)

// yieldDamaged hands off leadership of the partitions whose logs are corrupt here. Consumers then
// read from the new leader, and this replica repairs its log with a copy.
func (s *replicas) yieldDamaged() {
	now := s.machine.Now
	if now < s.damageLookAt || !s.machine.SawUnreadable && !s.machine.Store.HasSeenDamage() {
		return
	}
	s.damageLookAt = now + damageLookEvery
	for _, r := range s.bySlot {
		if r != nil && r.serving != nil {
			r.yieldDamaged()
		}
	}
}

func (r *localReplica) damaged() bool { return r.log.DamagedOn(r.machine().Options.Rules.Node) }

func (r *localReplica) yieldDamaged() {
	now := r.machine().Now
	if now < r.damageYieldAt || !r.serving.Unreadable && !r.damaged() {
		return
	}
	intact := func(node core.NodeID) bool { return r.mayYieldTo(node) && !r.log.DamagedOn(node) }
	if i := slices.IndexFunc(r.appointment.Voters[:], intact); i >= 0 {
		r.damageYieldAt = now + damageYieldEvery
		r.yield(core.LeaderEpoch(r.appointment.Epoch), r.appointment.Voters[i])
	}
}
