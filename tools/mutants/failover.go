package main

import "github.com/pulsemq/pulsemq/tools/overlay"

// failover are the rules by which shards answer clients while leaders change. Simulated clusters
// hold them.
var failover = []mutant{
	{
		Name: "failover-ack-at-commit",
		Rule: "A batch is acknowledged when a majority has it, not when the leader's disk has.",
		Find: "reached := p.Replica.CommittedOffset(level)\n\tfor a :=",
		Put:  "reached := p.Replica.LocalOffset(level)\n\tfor a :=",
		Also: []overlay.Edit{{
			Find: "func (r *Replica) CommittedOffset(",
			Put: "func (r *Replica) LocalOffset(l core.Durability) core.Offset { return r.log.ReachedOffset(l) }\n\n" +
				"func (r *Replica) CommittedOffset(",
		}},
		Tests: []string{"TestClustersWithCuts"},
	},
	{
		Name:  "failover-groups-at-commit",
		Rule:  "Offsets, assignments and leases are told when a majority has them.",
		Find:  "		return r.log.CommitIndex()\n",
		Put:   "		return r.log.DurableIndex()\n",
		Tests: []string{"TestClustersWithCuts"},
	},
	{
		Name:  "failover-maybe-stored",
		Rule:  "A deposed leader does not say of a batch in its log that it is not stored.",
		Find:  "p.acker.failAcks(errDeposed)",
		Put:   "p.acker.failAcks(r.notLeader())",
		Tests: []string{"TestClustersWithCuts"},
	},
	{
		Name:  "failover-state-before-service",
		Rule:  "A new leader knows the producers and groups of its whole log before it serves.",
		Find:  "return p.leading() && l.log.AppliedIndex() >= p.epochStart",
		Put:   "return p.leading()",
		Tests: []string{"TestClustersWithCuts"},
	},
	{
		Name:  "failover-doubt-after-pause",
		Rule:  "A leader that has stood still is confirmed before it refuses anything.",
		Find:  "m.Now-s.tickedAt >= stallMin {",
		Put:   "false {",
		Also:  []overlay.Edit{{Find: "m.DeferError = s.deferError", Put: "m.DeferError = nil"}},
		Tests: []string{"TestClustersWithPauses"},
	},
	{
		Name:  "failover-newest-is-confirmed",
		Rule:  "A leader does not say from memory what is newest.",
		Find:  "return r.serving != nil && (q.Kind == mail.RequestListOffset",
		Put:   "return false && (q.Kind == mail.RequestListOffset",
		Tests: []string{"TestClustersWithFirewalls"},
	},
	{
		Name:  "failover-no-offsets-is-confirmed",
		Rule:  "A deposed coordinator does not tell a Kafka client that a group has no offsets.",
		Find:  "r.serving.coordinator().NeedsConfirmation(q) ||",
		Put:   "false ||",
		Tests: []string{"TestDeposedCoordinatorDoesNotDenyOffsets"},
	},
	{
		Name:  "failover-no-group-is-confirmed",
		Rule:  "A deposed coordinator does not make a partition delete the offset of a new group.",
		Find:  "case p.local != nil && p.coordinator().ByName[r.Group] == nil:",
		Put:   "case false:",
		Tests: []string{"TestDeposedCoordinatorDoesNotDeleteOffsets"},
	},
	{
		Name:  "failover-own-pause",
		Rule:  "A controller that was paused does not treat the other nodes as down.",
		Find:  "if rn.ranAt = now; pause <= 0 {",
		Put:   "if rn.ranAt = now; true {",
		Tests: []string{"TestPauseOfAllNodesMovesNoLeader"},
	},
	{
		Name:  "failover-failed-read",
		Rule:  "Records that another replica has are not called damaged.",
		Find:  "		if p.FailOverCorruptRead(r) {",
		Put:   "		if false {",
		Tests: []string{"TestClustersWithFailedReads"},
	},
	{
		Name:  "failover-lost-folder",
		Rule:  "Suspect replicas do not wait for a data folder that is given up.",
		Find:  "at.Base = withoutReplaced(state, a.Base)",
		Put:   "at.Base = a.Base",
		Tests: []string{"TestClustersWithLostDisks"},
	},
	{
		Name:  "failover-refusal-is-confirmed",
		Rule:  "A deposed leader does not call its successor's offsets and sequences invalid.",
		Find:  "m.DeferError = s.deferError",
		Put:   "m.DeferError = nil",
		Tests: []string{"TestClustersWithFirewalls"},
	},
}
