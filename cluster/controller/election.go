package controller

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// election finds leaders for partitions that have none. It asks each partition's replicas where their
// logs end, and assigns the voter with the newest log, so that the new leader has no entries to
// copy. One election runs at a time. It covers all partitions that lack a leader when it starts.
type election struct {
	startedAt  int64
	partitions []core.PartitionID
	overdue    map[Epoch]bool // epochs with a live leader that have not become active
	// The awaiting map holds, for each node, the partitions whose log positions it has yet to
	// report.
	awaiting   map[core.NodeID]map[core.PartitionID]bool
	candidates map[core.PartitionID][]Report // the positions, each with its sender as Node
}

// handleResponse records a node's ReportPosition or ReportAbsent.
func (e *election) handleResponse(from core.NodeID, r Report) {
	if e == nil || !e.awaiting[from][r.Partition] {
		return
	}
	delete(e.awaiting[from], r.Partition)
	if r.Node = from; r.Kind == ReportPosition {
		e.candidates[r.Partition] = append(e.candidates[r.Partition], r)
	}
}

// elect finishes an election that has its responses, or starts one if partitions lack leaders.
func (c *Controller) elect(now int64, m *cluster.Metadata, leaderChange *leaderAssignments,
	o *Actions) {
	if e := c.election; e != nil {
		maps.DeleteFunc(e.awaiting, func(id core.NodeID, left map[core.PartitionID]bool) bool {
			return len(left) == 0 || !c.responsive(id)
		})
		if len(e.awaiting) > 0 && now-e.startedAt < int64(positionsTimeout) {
			return
		}
		c.election = nil
		c.finishElection(now, m, e, leaderChange, o)
		return
	}
	overdue := c.overdue(now, m, o)
	partitions := c.leaderless(now, m, overdue)
	if len(partitions) == 0 {
		return
	}
	e := &election{startedAt: now, partitions: partitions, overdue: overdue,
		awaiting:   map[core.NodeID]map[core.PartitionID]bool{},
		candidates: map[core.PartitionID][]Report{}}
	requests := map[core.NodeID]int{} // indexes into o.PositionRequests
	for _, id := range partitions {
		a, _ := m.LeaderAssignment(id)
		for _, node := range votersAndBase(&a) {
			if !c.responsive(node) {
				continue
			}
			at, known := requests[node]
			if !known {
				at = len(o.PositionRequests)
				requests[node] = at
				e.awaiting[node] = map[core.PartitionID]bool{}
				o.PositionRequests = append(o.PositionRequests, PositionRequest{Node: node})
			}
			e.awaiting[node][id] = true
			o.PositionRequests[at].Partitions = append(o.PositionRequests[at].Partitions, id)
		}
	}
	if len(e.awaiting) > 0 {
		c.election = e
	}
}

// overdue returns the epochs that were inactive at both this check and the previous one. It probes the
// leaders of those that are inactive for the first time.
func (c *Controller) overdue(now int64, m *cluster.Metadata, o *Actions) map[Epoch]bool {
	if now-c.inactiveAt < int64(activationTimeout) {
		return nil
	}
	before, overdue := c.inactive, map[Epoch]bool{}
	c.inactive, c.inactiveAt, c.previousCheckAt = map[Epoch]int{}, now, c.inactiveAt
	if m.Stable() {
		return nil
	}
	m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
		if e := (Epoch{Partition: id, Epoch: a.Epoch}); !a.Active {
			if c.inactive[e] = before[e] + 1; before[e] > 0 {
				overdue[e] = true
			} else if c.alive(a.Leader) {
				c.probe(now, m.Node(a.Leader), id, o)
			}
		}
		return true
	})
	return overdue
}

// leaderless lists the leaderless partitions that have an eligible voter. It scans the partitions
// only if a leader is dead, has resigned or is overdue.
func (c *Controller) leaderless(now int64, m *cluster.Metadata,
	overdue map[Epoch]bool) (list []core.PartitionID) {
	for id, epoch := range c.resigned {
		if a, exists := m.LeaderAssignment(id); !exists || a.Epoch > epoch {
			delete(c.resigned, id)
		}
	}
	leaderDied := slices.ContainsFunc(m.Nodes(), func(n cluster.Node) bool { return n.Leaders > 0 && c.gone(n.ID, now) })
	if !leaderDied && len(overdue) == 0 && len(c.resigned) == 0 {
		return nil
	}
	m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
		lacks := c.lacksLeader(now, id, a) || overdue[Epoch{Partition: id, Epoch: a.Epoch}]
		if lacks && slices.ContainsFunc(a.Voters, func(node core.NodeID) bool {
			return c.canLead(node, a)
		}) {
			list = append(list, id)
		}
		return true
	})
	return list
}

func (c *Controller) lacksLeader(now int64, id core.PartitionID, a *cluster.LeaderAssignment) bool {
	epoch, resigned := c.resigned[id]
	return resigned && epoch >= a.Epoch || c.gone(a.Leader, now)
}

// canLead reports whether a voter could lead. It must reach a majority of the last active epoch's
// voters (a.Base), which have to promise to reject earlier leaders. It must also reach a majority
// of the new voters, which store its entries.
func (c *Controller) canLead(node core.NodeID, a *cluster.LeaderAssignment) bool {
	return c.responsive(node) && c.reachesMajority(node, a.Voters) &&
		c.reachesMajority(node, a.Base)
}

// finishElection assigns the best of the voters that responded.
func (c *Controller) finishElection(now int64, m *cluster.Metadata, e *election,
	leaderChange *leaderAssignments, o *Actions) {
	leads := map[core.NodeID]int{}
	for _, n := range m.Nodes() {
		leads[n.ID] = n.Leaders
	}
	for _, id := range e.partitions {
		a, exists := m.LeaderAssignment(id)
		stuck := exists && e.stuck(id, &a) && !c.onlyBusy(now, e, id, &a)
		if !exists || !stuck && !c.lacksLeader(now, id, &a) {
			continue
		}
		epoch, best := a.Epoch, (*Report)(nil)
		newest := !a.Active && e.behind(id, a.Leader)
		for i := range e.candidates[id] {
			p := &e.candidates[id][i]
			epoch = max(epoch, p.Epoch)
			if stuck && p.Node == a.Leader && !c.lacksLeader(now, id, &a) {
				continue
			}
			if slices.Contains(a.Voters, p.Node) && c.canLead(p.Node, &a) &&
				(best == nil || c.compare(now, m, id, p, best, newest, leads) > 0) {
				best = p
			}
		}
		if newest && c.lacksLeader(now, id, &a) && c.reinstate(e.candidates[id], &a, epoch+1, leaderChange) {
			o.Resigned++
		} else if best != nil {
			switch {
			case c.gone(a.Leader, now):
				o.Down++
			case c.lacksLeader(now, id, &a):
				o.Resigned++
			default:
				o.Overdue++
			}
			leads[best.Node]++
			leaderChange.add(cluster.LeaderChange{Partition: id, Epoch: epoch + 1, Leader: best.Node})
		}
	}
}

// reinstate undoes a move if a replica that it has just removed has a newer log than all voters. They can never start an
// epoch if that replica has trimmed or compacted the entries that they lack. It leads again, and the move starts over.
func (c *Controller) reinstate(positions []Report, a *cluster.LeaderAssignment, epoch core.LeaderEpoch,
	leaderChange *leaderAssignments) bool {
	newest := slices.MaxFunc(positions, func(p, q Report) int {
		return cmp.Or(compareLogs(&p, &q), core.CompareBools(slices.Contains(a.Voters, p.Node), slices.Contains(a.Voters, q.Node)))
	})
	next := *a
	next.Voters = a.Base
	removed := slices.Contains(a.Base, newest.Node) && !slices.Contains(a.Voters, newest.Node)
	if !removed || c.CommandsPending || !c.canLead(newest.Node, &next) {
		return false
	}
	leaderChange.add(cluster.LeaderChange{Partition: newest.Partition, Epoch: epoch, Leader: newest.Node, Voters: next.Voters})
	if a.Target == nil {
		leaderChange.plans = append(leaderChange.plans, cluster.Plan{Partition: newest.Partition, Target: a.Voters})
	}
	return true
}

// votersAndBase returns the voters of this epoch and of the last active one, in ascending order.
func votersAndBase(a *cluster.LeaderAssignment) []core.NodeID {
	all := slices.Concat(a.Voters, a.Base)
	slices.Sort(all)
	return slices.Compact(all)
}

// stuck reports whether an epoch has taken too long to become active, and its leader is the cause.
func (e *election) stuck(id core.PartitionID, a *cluster.LeaderAssignment) bool {
	return !a.Active && e.overdue[Epoch{Partition: id, Epoch: a.Epoch}] &&
		!slices.ContainsFunc(e.candidates[id], func(p Report) bool {
			return p.Node == a.Leader && p.Epoch == a.Epoch && p.LeadsOrOpens
		})
}

// behind reports whether another node reported a newer log for the partition than the given node
// did. It returns false if the given node has not responded.
func (e *election) behind(id core.PartitionID, node core.NodeID) bool {
	all := e.candidates[id]
	i := slices.IndexFunc(all, func(p Report) bool { return p.Node == node })
	return i >= 0 && slices.ContainsFunc(all, func(p Report) bool {
		return compareLogs(&p, &all[i]) > 0
	})
}

func compareLogs(a, b *Report) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

// compare returns a positive number if a is a better leader than b. If newest is set, the candidate
// with the newer log wins even if it is ineligible or suspect. The caller sets newest after a leader
// with an older log has failed to start its epoch. Such a leader can never start if the entries
// that it lacks are trimmed, compacted or corrupt.
func (c *Controller) compare(now int64, m *cluster.Metadata, id core.PartitionID, a, b *Report, newest bool,
	leads map[core.NodeID]int) int {
	logs := compareLogs(a, b)
	if newest && logs != 0 {
		return logs
	}
	return cmp.Or(
		-core.CompareBools(c.nodes[a.Node].ineligible, c.nodes[b.Node].ineligible),
		-core.CompareBools(c.avoidsLeadership(a.Node, now), c.avoidsLeadership(b.Node, now)),
		-core.CompareBools(a.Suspect, b.Suspect),
		logs,
		core.CompareBools(m.InLeaderRacks(id, a.Node), m.InLeaderRacks(id, b.Node)),
		cmp.Compare(leads[b.Node], leads[a.Node]),
		cmp.Compare(b.Node, a.Node),
	)
}
