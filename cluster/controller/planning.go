package controller

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// exchangesMax limits the rounds of cluster.Metadata.Exchanges. An exchange that succeeds only in part
// may be undone, and would then be repeated forever.
const exchangesMax = 3

// planning is the job that plans moves of replicas and leaders. It visits every partition, so it runs on
// a worker, with copies of the metadata and of the nodes' status.
type planning struct {
	now       int64
	m         *cluster.Metadata
	status    *Controller // only the nodes' status and Usage are set
	healthy   []core.NodeID
	returned  bool // leaders are due to be balanced once
	postponed bool // they would be, but a restarted node will soon be able to take some
	awaited   bool // balancing must wait for a node
	overdue   bool // it started despite CommandsPending

	// weights stay the same while balancing lasts, so that changing traffic can't keep it going forever.
	weights   cluster.Weights
	exchanges int // rounds so far with these weights

	starts    []cluster.Move // the replica moves to start or cancel
	moving    bool           // replica moves remain
	transfers []cluster.Move

	// unfitSince has the partitions that are moving to an unfit node, and when a job first noticed that.
	unfitSince map[core.PartitionID]int64

	submitted, done, applied bool // only the controller's thread uses these
}

// startPlanning prepares a job, unless the last one is unfinished.
func (c *Controller) startPlanning(now int64, m *cluster.Metadata) {
	last := c.planning
	if last != nil && !last.applied {
		return
	}
	p := &planning{now: now, m: m.Clone(), overdue: c.CommandsPending,
		status: &Controller{self: c.self, peers: c.peers.clone(), startedAt: c.startedAt, lost: c.lost, Usage: maps.Clone(c.Usage),
			barred: c.barred, Demoted: slices.Clone(c.Demoted), nodes: map[core.NodeID]*node{}}}
	for _, n := range m.Nodes() {
		if known := c.nodes[n.ID]; known != nil {
			copied := *known
			p.status.nodes[n.ID] = &copied
		}
		if c.healthy(n.ID, now) {
			p.healthy = append(p.healthy, n.ID)
		}
		p.awaited = p.awaited || !n.IsLeaving() && !c.reporting(n.ID, m) && !c.deadForLong(n.ID, now)
	}
	if last != nil && last.m.RepinEpoch() != m.RepinEpoch() {
		c.balancedAt = c.startedAt // rebalance, so that the preferred leader takes over
	}
	p.returned, p.postponed = c.leaderBalanceDue(now, m, p.healthy)
	if last != nil && !last.awaited && !last.balanced() && last.m.LayoutEpoch() == m.LayoutEpoch() {
		p.weights, p.exchanges = last.weights, last.exchanges
	}
	if last != nil {
		p.unfitSince = last.unfitSince
	}
	c.planning = p
}

// leaderBalanceDue reports whether leaders should be balanced once. That is due some time after a node's return,
// an election or this controller's start. The last two are usually caused by a restart, so they wait for a node
// that is back but not yet healthy. Otherwise leaders would move among the other nodes, and then move again.
func (c *Controller) leaderBalanceDue(now int64, m *cluster.Metadata, healthy []core.NodeID) (due, postponed bool) {
	dueAt := c.balancedAt
	if c.balanceDue <= now {
		dueAt = max(dueAt, c.balanceDue)
	}
	for _, id := range healthy {
		healthyAt := c.nodes[id].fitSince + int64(healthyAfter)
		if healthyAt > c.balancedAt && c.nodes[id].wasDead {
			return true, false
		}
		dueAt = max(dueAt, healthyAt)
	}
	if dueAt == c.balancedAt {
		return false, false
	}
	// A node that returns after dueAt doesn't count, so one that keeps crashing can't prevent balancing.
	postponed = slices.ContainsFunc(m.Nodes(), func(n cluster.Node) bool {
		return c.alive(n.ID) && !n.Draining && !c.healthy(n.ID, now) && c.nodes[n.ID].fitSince < dueAt
	})
	return !postponed, postponed
}

// submitPlanning gives the job to a worker. It is tried in every step, because other periodic jobs may fill
// the workers' queue each time that maintenance is due.
func (c *Controller) submitPlanning() {
	switch p := c.planning; {
	case p == nil || p.submitted:
	case c.Workers == nil:
		p.submitted = true
		p.Run()
		p.Done()
	default:
		p.submitted = c.Workers.Submit(p)
	}
}

// reporting reports whether a node is alive and has reported its usage.
func (c *Controller) reporting(id core.NodeID, m *cluster.Metadata) bool {
	return c.alive(id) && (len(m.Nodes()) == 1 || c.Usage.Covers(m.Node(id)))
}

// Run plans the moves. Leaders move in three cases:
//
//   - A node is draining.
//   - Balancing is turned on, and the replicas have finished moving.
//   - Some time has passed since an election or since a node came back, or a partition's pin or
//     preferred racks have changed. This triggers one rebalance.
//
// Otherwise leaders stay where an operator put them.
func (p *planning) Run() {
	c, m := p.status, p.m
	conditions := cluster.Conditions{Usage: c.Usage,
		Fit:   func(id core.NodeID) bool { return c.fit(id, p.now) },
		Avoid: func(id core.NodeID) bool { return c.nodes[id] != nil && c.avoidsLeadership(id, p.now) }}
	if p.weights == nil && (m.Balancing() || p.returned) {
		p.weights = m.Weigh(conditions)
	}
	conditions.Weights = p.weights
	moves := c.moves(p.now, m, conditions)
	p.awaitUnfitTargets(moves)
	p.starts, p.moving = c.admit(p.now, m, moves), len(moves) > 0

	balance := m.Balancing() && !p.moving
	if balance || slices.ContainsFunc(m.Nodes(), func(n cluster.Node) bool { return n.Draining && n.Leaders > 0 }) {
		p.transfers = m.Transfers(conditions, balance)
	}
	if p.returned && !balance && len(p.transfers) == 0 {
		conditions.Avoid = func(id core.NodeID) bool { return !slices.Contains(p.healthy, id) }
		p.transfers = m.Transfers(conditions, true)
	}
	if (balance || p.returned) && !p.awaited && p.balanced() && p.exchanges < exchangesMax {
		p.exchanges++
		p.transfers = m.Exchanges(conditions)
	}
}

// awaitUnfitTargets keeps a move from being canceled until its new node has been unfit (dead or ineligible) for
// nodeTimeout. A node that restarts is unfit for a short time. Without this wait, the restart would cancel an
// operator's move, and the controller would not start that move again.
func (p *planning) awaitUnfitTargets(moves []cluster.Move) {
	earlier := p.unfitSince
	p.unfitSince = map[core.PartitionID]int64{}
	for i := range moves {
		move := &moves[i]
		if !slices.ContainsFunc(move.Target, func(id core.NodeID) bool {
			return !slices.Contains(move.Voters, id) && !p.status.fit(id, p.now)
		}) {
			continue
		}
		since, known := earlier[move.Partition()]
		if !known {
			since = p.now
		}
		if p.unfitSince[move.Partition()] = since; p.now-since < int64(nodeTimeout) {
			move.To = move.Target
		}
	}
}

// Done lets the next Step use the result.
func (p *planning) Done() { p.done = true }

func (p *planning) balanced() bool { return !p.moving && len(p.transfers) == 0 }

// applyPlanning acts on a finished job, except where the metadata has changed in the meantime.
func (c *Controller) applyPlanning(now int64, m *cluster.Metadata, o *Actions) {
	p := c.planning
	if p == nil || !p.done || p.applied || c.CommandsPending && !p.overdue && now-p.now < int64(maintenanceIntervalMax) {
		return
	}
	if p.applied = true; p.m.LayoutEpoch() != m.LayoutEpoch() {
		return
	}
	command := &cluster.PartitionsPlan{}
	for i := range p.starts {
		if move := &p.starts[i]; isCurrent(m, move) {
			command.Items = append(command.Items, cluster.Plan{Partition: move.Partition(), Target: move.To})
		}
	}
	if len(command.Items) > 0 {
		o.Commands = append(o.Commands, command)
	}
	if p.balanced() {
		if !p.postponed {
			c.balancedAt = p.now
		}
		if m.Balancing() && !p.awaited {
			o.Commands = append(o.Commands, &cluster.BalanceSet{})
		}
	}
	c.startTransfers(now, m, p.transfers, o)
}

// isCurrent reports whether a partition is as it was when its move was planned.
func isCurrent(m *cluster.Metadata, move *cluster.Move) bool {
	a, exists := m.LeaderAssignment(move.Partition())
	return exists && a.Epoch == move.Epoch && slices.Equal(a.Target, move.Target)
}
