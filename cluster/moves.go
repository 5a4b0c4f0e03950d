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

// Outlook lists the moves that the metadata calls for.
type Outlook struct {
	Moves   []Move
	Blocked []BlockedMove // the first blockedMax
}

const blockedMax = 100

// BlockedMove is a copy that doesn't start, because it doesn't fit.
type BlockedMove struct {
	Topic  *core.Topic
	Number core.PartitionNumber
	Reason string
}

// Moves lists all replica moves, started or not: those that correct a replica count, those that
// empty a node and, while Balancing, those that even out the load.
func (m *Metadata) Moves(c Conditions) Outlook {
	p := m.planner(c)
	for id := range m.transitions.all {
		a, _ := m.LeaderAssignment(id)
		a.eachReplica(func(node core.NodeID) {
			if !slices.Contains(a.planned(), node) {
				p.nodes[p.at(node)].Replicas--
			}
		})
	}
	p.topics(p.repair)
	if m.balancing {
		p.measure()
		p.balanceReplicaLoad()
		p.topics(func(t *core.Topic) { p.spreadReplicas(t, false) })
		p.topics(func(t *core.Topic) { p.spreadReplicas(t, true) })
	}
	return p.Outlook
}

// planned returns the voters that a partition will have.
func (a *LeaderAssignment) planned() []core.NodeID {
	if a.Target != nil {
		return a.Target
	}
	return a.Voters
}

// repair gives each partition its desired number of replicas, on nodes that are not leaving.
func (p *planner) repair(topic *core.Topic) {
	desired := p.m.DesiredReplicas(topic)
	leaves := func(node core.NodeID) bool { return p.m.Node(node).IsLeaving() }
	stable := p.m.Stable() && !slices.ContainsFunc(p.m.nodes, func(n Node) bool { return n.IsLeaving() })
	for i := range topic.Partitions {
		if stable && len(topic.Partitions[i].Voters) == desired {
			continue // fast path: the controller runs this every second
		}
		a := p.m.leaderAssignment(&topic.Partitions[i])
		if a.Target == nil && len(a.Voters) == desired && !slices.ContainsFunc(a.Voters, leaves) {
			continue
		}
		p.measure()
		move := Move{Topic: topic, Number: core.PartitionNumber(i), LeaderAssignment: a, To: a.Target}
		if !p.feasible(&a, desired) {
			move.To = p.improve(&move, desired)
		}
		if a.Target != nil || !slices.Equal(move.To, a.Voters) {
			p.add(move)
		}
	}
}

// feasible reports whether a partition has a plan that is still wanted and can be carried out.
func (p *planner) feasible(a *LeaderAssignment, desired int) bool {
	hasLeader := slices.ContainsFunc(a.Target, func(node core.NodeID) bool {
		return node == a.Leader || !p.m.Node(node).Draining // a draining node never takes over
	})
	return hasLeader && min(desired, len(a.Voters)) <= len(a.Target) && len(a.Target) <= desired &&
		!slices.ContainsFunc(a.Target, func(node core.NodeID) bool {
			return !p.nodes[p.at(node)].available &&
				(!slices.Contains(a.Voters, node) || len(a.Target) < len(a.Voters) && !p.Fit(node))
		})
}

// improve chooses the best voters for a partition among the nodes available now. A draining node
// keeps its replica if no other node can accept it.
func (p *planner) improve(move *Move, desired int) []core.NodeID {
	a, why := &move.LeaderAssignment, requested
	if len(a.Voters) < desired {
		why = missing
	}
	p.leaderRacks = move.Topic.Config.LeaderRacks
	var stay, leave []int
	for _, node := range a.Voters {
		if at := p.at(node); p.m.nodes[at].IsLeaving() {
			if leave = append(leave, at); !p.Fit(node) {
				why = missing
			}
		} else {
			stay = append(stay, at)
		}
	}
	for len(stay) > desired {
		stay = without(stay, p.surplusReplica(stay, a.Leader))
	}
	usage, weight := p.usage(move.Partition(), a), p.Weights[move.Partition()].ofReplica()
	chosen := p.choose(stay, desired, weight, func(n *candidate) bool {
		return n.accepts(usage, why) || n.available && slices.Contains(a.Target, n.ID) // its space is reserved
	})
	if wanted := p.choose(chosen, desired, weight, isAvailable); len(wanted) > len(chosen) {
		p.block(move, &p.nodes[wanted[len(chosen)]], why)
	}
	for len(leave) > desired-len(chosen) {
		leave = without(leave, p.surplusReplica(leave, a.Leader))
	}
	return p.ids(append(chosen, leave...))
}

// surplusReplica returns the replica that is best to remove.
func (p *planner) surplusReplica(among []int, leader core.NodeID) int {
	rank := func(at int) int {
		switch n := &p.nodes[at]; {
		case n.Decommissioning || !p.Fit(n.ID):
			return 3
		case n.ID == leader:
			return 0
		case p.rackTaken(without(among, at), at):
			return 2
		}
		return 1
	}
	return slices.MaxFunc(among, func(a, b int) int {
		return cmp.Or(rank(a)-rank(b), p.preference(p.leaderRacks, b)-p.preference(p.leaderRacks, a),
			p.nodes[a].Replicas-p.nodes[b].Replicas)
	})
}

// MovesWithout is like Moves, but treats the given nodes as draining.
func (m *Metadata) MovesWithout(nodes []core.NodeID, c Conditions) Outlook {
	if len(nodes) > 0 {
		m = m.Clone()
	}
	for _, id := range nodes {
		_ = m.updateNode(id, func(n *Node) { n.Draining = true }) // the node may have been removed
	}
	return m.Moves(c)
}
