package cluster

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Move is a planned change of a partition's voters or leader.
type Move struct {
	Topic  *core.Topic
	Number core.PartitionNumber
	LeaderAssignment
	// To lists the new voters. If they equal the current voters, the move cancels a plan.
	To []core.NodeID
	// Transferee is the new leader, or 0 for a move of replicas.
	Transferee core.NodeID
}

// Partition returns the ID of the partition.
func (m *Move) Partition() core.PartitionID { return m.Topic.Partitions[m.Number].ID }

// planner derives moves from the state alone, so a dry run shows what the controller will do, and a
// new controller resumes where the previous one stopped.
type planner struct {
	m     *Metadata
	fit   func(core.NodeID) bool
	nodes []Node // with the load after the moves so far; Draining marks ineligible nodes
	moves []Move
	moved map[core.PartitionID]int // indexes into moves
}

func (m *Metadata) planner(fit func(core.NodeID) bool) *planner {
	p := &planner{m: m, fit: fit, nodes: slices.Clone(m.nodes), moved: map[core.PartitionID]int{}}
	for i := range p.nodes {
		p.nodes[i].Draining = p.nodes[i].IsLeaving() || !fit(p.nodes[i].ID)
	}
	return p
}

// Moves lists all replica moves, started or not: those that correct a replica count, those that
// empty a node and, while Balancing, those that even out the load. Only nodes that pass fit receive
// replicas.
func (m *Metadata) Moves(fit func(core.NodeID) bool) []Move {
	p := m.planner(fit)
	m.transitions.all(func(id core.PartitionID, _ transition) bool {
		a, _ := m.LeaderAssignment(id)
		a.eachReplica(func(node core.NodeID) { p.load(-1, node) })
		p.load(1, a.planned()...)
		return true
	})
	p.topics(p.repair)
	if m.balancing {
		p.topics(func(t *core.Topic) { p.spreadReplicas(t, false) })
		p.topics(func(t *core.Topic) { p.spreadReplicas(t, true) })
	}
	return p.moves
}

// planned returns the voters that a partition will have.
func (a *LeaderAssignment) planned() []core.NodeID {
	if a.Target != nil {
		return a.Target
	}
	return a.Voters
}

func (p *planner) topics(each func(*core.Topic)) {
	p.m.byName.all(func(_ string, topic *core.Topic) bool {
		each(topic)
		return true
	})
}

// at returns a node's index in the node list. The node must have replicas, which guarantees that it
// is registered.
func (p *planner) at(node core.NodeID) int {
	at, known := p.m.nodeAt(node)
	core.Assert(known, "a node that has replicas must not be removed")
	return at
}

func (p *planner) load(by int, nodes ...core.NodeID) {
	for _, node := range nodes {
		p.nodes[p.at(node)].Replicas += by
	}
}

func (p *planner) add(move Move) {
	p.load(-1, move.planned()...)
	p.load(1, move.To...)
	p.moved[move.Partition()] = len(p.moves)
	p.moves = append(p.moves, move)
}

// repair gives each partition its desired number of replicas, on nodes that are not leaving.
func (p *planner) repair(topic *core.Topic) {
	desired := p.m.DesiredReplicas(topic)
	leaves := func(node core.NodeID) bool { return p.m.Node(node).IsLeaving() }
	stable := p.m.Stable() && !slices.ContainsFunc(p.m.nodes, func(n Node) bool {
		return n.IsLeaving()
	})
	for i := range topic.Partitions {
		if stable && len(topic.Partitions[i].Voters) == desired {
			continue // fast path: the controller runs this every second
		}
		a := p.m.leaderAssignment(&topic.Partitions[i])
		if a.Target == nil && len(a.Voters) == desired && !slices.ContainsFunc(a.Voters, leaves) {
			continue
		}
		to := a.Target
		if !p.feasible(&a, desired) {
			to = p.improve(&a, desired)
		}
		if a.Target != nil || !slices.Equal(to, a.Voters) {
			p.add(Move{Topic: topic, Number: core.PartitionNumber(i), LeaderAssignment: a, To: to})
		}
	}
}

// feasible reports whether a partition has a plan that is still wanted and can be carried out.
func (p *planner) feasible(a *LeaderAssignment, desired int) bool {
	return min(desired, len(a.Voters)) <= len(a.Target) && len(a.Target) <= desired &&
		!slices.ContainsFunc(a.Target, func(node core.NodeID) bool {
			return p.nodes[p.at(node)].Draining &&
				(!slices.Contains(a.Voters, node) || len(a.Target) < len(a.Voters) && !p.fit(node))
		})
}

// improve chooses the best voters for a partition among the nodes available now. A draining node
// keeps its replica if no other node can accept it.
func (p *planner) improve(a *LeaderAssignment, desired int) []core.NodeID {
	var stay, leave []int
	for _, node := range a.Voters {
		if at := p.at(node); p.m.nodes[at].IsLeaving() {
			leave = append(leave, at)
		} else {
			stay = append(stay, at)
		}
	}
	for len(stay) > desired {
		stay = without(stay, p.surplusReplica(stay, a.Leader))
	}
	chosen := choose(p.nodes, stay, desired)
	for len(leave) > desired-len(chosen) {
		leave = without(leave, p.surplusReplica(leave, a.Leader))
	}
	return p.ids(append(chosen, leave...))
}

// surplusReplica returns the replica that is best to remove.
func (p *planner) surplusReplica(among []int, leader core.NodeID) int {
	rank := func(at int) int {
		switch n := &p.nodes[at]; {
		case n.Decommissioning || !p.fit(n.ID):
			return 3
		case n.ID == leader:
			return 0
		case rackTaken(p.nodes, without(among, at), at):
			return 2
		}
		return 1
	}
	return slices.MaxFunc(among, func(a, b int) int {
		return cmp.Or(rank(a)-rank(b), p.nodes[a].Replicas-p.nodes[b].Replicas)
	})
}

// ids returns the sorted IDs of the nodes at the given indexes.
func (p *planner) ids(indexes []int) (ids []core.NodeID) {
	for _, at := range indexes {
		ids = append(ids, p.nodes[at].ID)
	}
	slices.Sort(ids)
	return ids
}

func without(indexes []int, at int) []int {
	return slices.DeleteFunc(slices.Clone(indexes), func(other int) bool { return other == at })
}

// MovesWithout is like Moves, but treats the given nodes as draining.
func (m *Metadata) MovesWithout(nodes []core.NodeID, fit func(core.NodeID) bool) []Move {
	if len(nodes) > 0 {
		m = m.Clone()
	}
	for _, id := range nodes {
		if n, err := m.nodeChange(id); err == nil {
			n.Draining = true
		}
	}
	return m.Moves(fit)
}
