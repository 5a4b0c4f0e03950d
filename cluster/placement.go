package cluster

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Placement lists the replicas of new partitions. The metadata leader computes it once and stores
// it in the command, so that builds with different placement algorithms agree.
type Placement []Replicas

// Replicas are the nodes of one partition.
type Replicas struct {
	Leader core.NodeID
	Voters []core.NodeID // ascending, the leader among them
}

func (p Placement) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(p)))
	for _, r := range p {
		b = appendNodes(binary.BigEndian.AppendUint32(b, uint32(r.Leader)), r.Voters)
	}
	return b
}

// placement reads a placement, which is never empty.
func (r *reader) placement() Placement {
	p := make(Placement, r.count(4+1))
	for i := range p {
		p[i] = Replicas{core.NodeID(r.u32()), r.nodes()}
	}
	r.short = r.short || len(p) == 0
	return p
}

// place calls Place, but returns nil on a standalone broker or if there are no new partitions.
func (m *Metadata) place(partitions int, topic *core.Topic, rules Rules) (Placement, *proto.Error) {
	if !m.Clustered() || partitions == 0 {
		return nil, nil
	}
	return m.Place(partitions, m.DesiredReplicas(topic), rules.Up)
}

// Place chooses nodes for new partitions: least loaded first, and one replica per rack where
// possible. The leader is the node that leads the fewest of the new partitions, and then the fewest
// overall. With fewer nodes than replicas, each node gets one.
//
// From core.LevelSafeguards on, a shardPlacer also spreads the partitions over each node's shards.
//
// Nodes that are down or draining get only the replicas that other nodes cannot accept. That is
// better than omitting a replica: a partition with three replicas tolerates the loss of one, and a
// partition with two does not.
func (m *Metadata) Place(partitions, replicas int, up func(core.NodeID) bool) (Placement,
	*proto.Error) {
	nodes, reserve := m.planner(up).nodes, slices.Clone(m.nodes)
	shards := m.newShardPlacer()
	shards.sortNodes(nodes)
	shards.sortNodes(reserve)
	for i := range reserve {
		reserve[i].Draining = reserve[i].Decommissioning
	}
	leads := make([]int, len(nodes)) // leaderships among the new partitions
	placed := make(Placement, partitions)
	for i := range placed {
		chosen := choose(nodes, nil, replicas)
		if len(chosen) == 0 {
			err := proto.CodeInvalidPartitionCount.Errorf(
				"cannot place %d partitions: there is room for only %d, because a node holds at most %d replicas and a draining node accepts none",
				partitions, i, core.PartitionsPerNodeMax)
			err.Limit = uint64(i)
			return nil, err
		}
		leader := chosen[0]
		for _, at := range choose(reserve, chosen, replicas) {
			nodes[at].Replicas++
			reserve[at].Replicas++
			if !nodes[at].Draining && cmp.Or(leads[at]-leads[leader],
				nodes[at].Leaders-nodes[leader].Leaders) < 0 {
				leader = at
			}
			placed[i].Voters = append(placed[i].Voters, nodes[at].ID)
		}
		nodes[leader].Leaders++
		leads[leader]++
		placed[i].Leader = nodes[leader].ID
		slices.Sort(placed[i].Voters)
	}
	return shards.arrange(placed), nil
}

// choose extends a partition's existing replicas (the have argument) with more nodes until there
// are enough. It returns the sorted indexes of all the chosen nodes.
func choose(nodes []Node, have []int, replicas int) []int {
	chosen := slices.Clone(have)
	for len(chosen) < replicas {
		best := -1
		for at := range nodes {
			if nodes[at].acceptsReplica() && !slices.Contains(chosen, at) &&
				(best < 0 || better(nodes, chosen, at, best)) {
				best = at
			}
		}
		if best < 0 {
			break
		}
		chosen = append(chosen, best)
	}
	slices.Sort(chosen)
	return chosen
}

// better reports whether nodes[at] is a better place for a replica than nodes[than], which comes
// first and wins ties.
func better(nodes []Node, chosen []int, at, than int) bool {
	mine, other := rackTaken(nodes, chosen, at), rackTaken(nodes, chosen, than)
	if mine != other {
		return other
	}
	return nodes[at].Replicas < nodes[than].Replicas
}

// rackTaken reports whether the node's rack already has a replica. A node without a rack counts as
// its own rack.
func rackTaken(nodes []Node, chosen []int, at int) bool {
	return nodes[at].Rack != "" && slices.ContainsFunc(chosen, func(c int) bool {
		return nodes[c].Rack == nodes[at].Rack
	})
}

// acceptsReplica reports whether the node can accept another replica.
func (n *Node) acceptsReplica() bool {
	return !n.IsLeaving() && n.Replicas < n.replicasMax()
}

func (n *Node) replicasMax() int {
	if n.ReplicasMax == 0 {
		return core.PartitionsPerNodeMax
	}
	return int(min(n.ReplicasMax, core.PartitionsPerNodeMax))
}

// placementAllowed checks a placement against the current state. Nodes may have left or filled up
// since it was planned.
func (m *Metadata) placementAllowed(p Placement, partitions int) *proto.Error {
	if len(p) != partitions {
		return proto.CodeInvalidRequest.Errorf("%d partitions were placed, but %d were requested",
			len(p), partitions)
	}
	added := map[core.NodeID]int{}
	for i := range p {
		if !m.validReplicas(p[i].Voters) || !slices.Contains(p[i].Voters, p[i].Leader) {
			return proto.CodeInvalidRequest.Errorf(
				"partition %d was placed on nodes %v, some of which have left the cluster; try again",
				i, p[i].Voters)
		}
		for _, node := range p[i].Voters {
			added[node]++
		}
	}
	for i := range m.nodes {
		if n := &m.nodes[i]; added[n.ID] > 0 && n.Replicas+added[n.ID] > n.replicasMax() {
			return proto.CodeInvalidPartitionCount.Errorf(
				"node %d has %d replicas and a limit of %d, so it has no room for %d more; try again",
				n.ID, n.Replicas, n.replicasMax(), added[n.ID])
		}
	}
	return nil
}
