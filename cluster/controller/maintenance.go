package controller

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// copiesMax limits how many replica copies a node receives at a time, and how many it sends. It
	// need not limit bandwidth, because the connections between nodes do that. Even a tiny copy
	// takes a second or two.
	copiesMax = 32

	// transfersMax limits how many leaders are moved at a time for balancing or draining.
	transfersMax = 256

	// transferTimeout is the timeout after which a request to transfer leadership is repeated.
	transferTimeout = int64(2e9)
)

// pendingTransfer is a request to transfer leadership.
type pendingTransfer struct {
	to    core.NodeID
	since int64
}

// assignTransferees assigns the targets of leadership transfers that are ready.
func (c *Controller) assignTransferees(now int64, m *cluster.Metadata, leaderChange *leaderAssignments) {
	for _, y := range c.transfersReady {
		delete(c.transferring, y.Partition)
		a, exists := m.LeaderAssignment(y.Partition)
		if exists && isCurrentEpoch(&a, y.Epoch.Epoch) && y.To != a.Leader &&
			slices.Contains(a.Voters, y.To) && c.canLead(y.To, &a) {
			leaderChange.add(cluster.LeaderChange{Partition: y.Partition, Epoch: y.Epoch.Epoch + 1,
				Leader: y.To})
			if m.InLeaderRacks(y.Partition, a.Leader) && !m.InLeaderRacks(y.Partition, y.To) {
				c.balanceDue = now + int64(healthyAfter) // as after an election
			}
		}
	}
	c.transfersReady = nil
}

// startWantedTransfers orders the leadership transfers that followers have asked for.
func (c *Controller) startWantedTransfers(now int64, m *cluster.Metadata, o *Actions) {
	for _, y := range c.transfersWanted {
		a, exists := m.LeaderAssignment(y.Partition)
		if exists && a.Active && a.Epoch == y.Epoch.Epoch && y.To != a.Leader && slices.Contains(a.Voters, y.To) &&
			c.transferring[y.Partition].to == 0 && c.canLead(y.To, &a) && !c.avoidsLeadership(y.To, now) {
			c.transferring[y.Partition] = pendingTransfer{y.To, now}
			o.Transfers = append(o.Transfers, y)
		}
	}
	c.transfersWanted = nil
}

// promoteLearners promotes planned replicas to voters once they have caught up.
func (c *Controller) promoteLearners(now int64, m *cluster.Metadata, leaderChange *leaderAssignments) {
	for _, f := range c.caughtUp {
		a, exists := m.LeaderAssignment(f.Partition)
		if !exists || !isCurrentEpoch(&a, f.Epoch) || a.Target == nil {
			continue
		}
		next := a
		next.Voters = a.Target
		leader := a.Leader
		if !slices.Contains(a.Target, leader) {
			leader = c.pickTransferee(now, m, &next, a.Voters)
		}
		if leader != 0 && c.canLead(leader, &next) {
			leaderChange.add(cluster.LeaderChange{Partition: f.Partition, Epoch: f.Epoch + 1, Leader: leader,
				Voters: a.Target})
			preferred := func(id core.NodeID) bool { return m.InLeaderRacks(f.Partition, id) }
			if len(a.Target) > len(a.Voters) || !preferred(leader) && slices.ContainsFunc(a.Target, preferred) {
				c.balancedAt = c.startedAt // rebalance, since more or better replicas can now lead
			}
		}
	}
	c.caughtUp = nil
}

// isCurrentEpoch reports whether a leader's report is about the partition's current epoch. A sole
// voter starts new epochs by itself.
func isCurrentEpoch(a *cluster.LeaderAssignment, epoch core.LeaderEpoch) bool {
	return epoch == a.Epoch || len(a.Voters) == 1 && epoch > a.Epoch
}

// pickTransferee returns the eligible, fit voter that leads the fewest partitions, or 0 if there is none. It
// prefers a current voter, because a learner may lag. A node that avoids leadership is the last resort.
func (c *Controller) pickTransferee(now int64, m *cluster.Metadata, next *cluster.LeaderAssignment,
	current []core.NodeID) (best core.NodeID) {
	better := func(a, b core.NodeID) bool {
		return cmp.Or(-core.CompareBools(c.avoidsLeadership(a, now), c.avoidsLeadership(b, now)),
			core.CompareBools(slices.Contains(current, a), slices.Contains(current, b)), m.Node(b).Leaders-m.Node(a).Leaders) > 0
	}
	for _, id := range next.Voters {
		if id != next.Leader && !m.Node(id).Draining && c.fit(id, now) && c.canLead(id, next) &&
			(best == 0 || better(id, best)) {
			best = id
		}
	}
	return best
}

// nextTransferee returns the eligible voter after the one that was tried last, or 0 if there is none. A
// leader ignores a transfer to a replica that lags or is corrupt, and the controller can't see that.
func (c *Controller) nextTransferee(now int64, m *cluster.Metadata, a *cluster.LeaderAssignment,
	tried core.NodeID) core.NodeID {
	first := slices.Index(a.Voters, tried) + 1
	for i := range a.Voters {
		if id := a.Voters[(first+i)%len(a.Voters)]; c.mayTakeOver(now, m.Node(id), a) {
			return id
		}
	}
	return 0
}

func (c *Controller) mayTakeOver(now int64, n *cluster.Node, a *cluster.LeaderAssignment) bool {
	return n != nil && n.ID != a.Leader && !n.Draining && c.canLead(n.ID, a) && !c.avoidsLeadership(n.ID, now)
}

// replace handles nodes whose data directory is being replaced. It removes them from all voter
// sets, and registers the new directory once nothing depends on the old one.
func (c *Controller) replace(now int64, m *cluster.Metadata, leaderChange *leaderAssignments,
	o *Actions) {
	for _, n := range m.Nodes() {
		if n.Replacement == [16]byte{} || n.Vacant() {
			continue
		}
		votes := false
		m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
			votes = votes || slices.Contains(a.Base, n.ID)
			if !slices.Contains(a.Voters, n.ID) || len(a.Voters) == 1 {
				return true
			}
			votes = true
			next := *a
			next.Voters = slices.DeleteFunc(slices.Clone(a.Voters),
				func(id core.NodeID) bool { return id == n.ID })
			leader := a.Leader
			if leader == n.ID {
				leader = c.pickTransferee(now, m, &next, a.Voters)
			}
			if leader != 0 && c.canLead(leader, &next) {
				leaderChange.add(cluster.LeaderChange{Partition: id, Epoch: a.Epoch + 1, Leader: leader,
					Voters: next.Voters})
			}
			return true
		})
		if !votes && c.members != nil && !slices.Contains(c.members, n.ID) {
			o.Commands = append(o.Commands,
				&cluster.NodeReplace{Node: n.ID, DirectoryID: n.Replacement, Bind: true})
		}
	}
}

// remove removes decommissioned nodes once nothing depends on them.
func (c *Controller) remove(m *cluster.Metadata, o *Actions) {
	for _, n := range m.Nodes() {
		if n.Decommissioning && n.Replicas == 0 && n.ID != c.self && c.voting != nil &&
			!slices.Contains(c.voting, n.ID) {
			o.Commands = append(o.Commands, &cluster.NodeRemove{Node: n.ID})
		}
	}
}

// fit reports whether a node can be given work. A node that has not reported yet counts as fit, so
// that the replica moves planned for it are not canceled.
func (c *Controller) fit(id core.NodeID, now int64) bool {
	return !c.dead(id, now) && (c.nodes[id] == nil || !c.nodes[id].ineligible)
}

// admit selects the replica moves to start or cancel now. It limits how many run at a time.
func (c *Controller) admit(now int64, m *cluster.Metadata, moves []cluster.Move) (starts []cluster.Move) {
	in, out := map[core.NodeID]int{}, map[core.NodeID]int{}
	count := func(move *cluster.Move, target []core.NodeID) {
		for _, id := range target {
			if !slices.Contains(move.Voters, id) {
				in[id]++
				out[move.Leader]++
			}
		}
	}
	for i := range moves {
		count(&moves[i], moves[i].Target)
	}
	for _, move := range moves[:min(len(moves), itemsMax)] {
		if !move.Active || slices.Equal(move.To, move.Target) || !c.alive(move.Leader) {
			continue
		}
		if slices.ContainsFunc(move.To, func(id core.NodeID) bool {
			return !slices.Contains(move.Voters, id) &&
				(!c.reporting(id, m) || !c.reporting(move.Leader, m) ||
					in[id] >= copiesMax || out[move.Leader] >= copiesMax)
		}) {
			if move.Target == nil {
				continue
			}
			move.To = nil // cancel a plan that cannot proceed, to free its slot
		}
		count(&move, move.To)
		starts = append(starts, move)
	}
	return starts
}

// startTransfers orders planned leadership transfers, a limited number at a time.
func (c *Controller) startTransfers(now int64, m *cluster.Metadata, moves []cluster.Move, o *Actions) {
	timedOut := map[core.PartitionID]core.NodeID{}
	for id, t := range c.transferring {
		if now-t.since >= transferTimeout {
			timedOut[id] = t.to
			delete(c.transferring, id)
		}
	}
	for _, move := range moves {
		if len(o.Transfers) >= transfersMax {
			break
		}
		id := move.Partition()
		if tried := timedOut[id]; tried != 0 && m.Node(move.Leader).Draining {
			move.Transferee = cmp.Or(c.nextTransferee(now, m, &move.LeaderAssignment, tried), move.Transferee)
		}
		if move.Active && c.transferring[id].to == 0 && isCurrent(m, &move) &&
			c.mayTakeOver(now, m.Node(move.Transferee), &move.LeaderAssignment) {
			c.transferring[id] = pendingTransfer{move.Transferee, now}
			o.Transfers = append(o.Transfers, Transfer{Epoch{Partition: id, Epoch: move.Epoch},
				move.Transferee})
		}
	}
}
