package cluster

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Placement is where the replicas of new partitions go, by partition. It is computed once, by the
// leader of the metadata, and written out in the command, so that builds that place differently
// agree.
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

// place is Place where placements may be written, and there is something to place.
func (m *Metadata) place(partitions int, topic *core.Topic, rules Rules) (Placement, *proto.Error) {
	if !m.Clustered() || partitions == 0 {
		return nil, nil
	}
	return m.Place(partitions, m.ReplicasWished(topic), rules.Up)
}

// Place chooses nodes for a number of new partitions: the least loaded first, one replica in each
// rack while racks last, and as leader the one that leads least of them, and then of all. Where
// there are fewer nodes than replicas are wished, each gets one. Nodes that are down or drained get
// only what the others cannot take: two replicas of three go on without either, two of two would
// not.
func (m *Metadata) Place(partitions, replicas int, up func(core.NodeID) bool) (Placement,
	*proto.Error) {
	nodes, reserve := m.planner(up).nodes, slices.Clone(m.nodes)
	for i := range reserve {
		reserve[i].Draining = reserve[i].Decommissioning
	}
	leads := make([]int, len(nodes)) // of the new partitions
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
	return placed, nil
}

// choose adds nodes to those that have a replica until there are enough, and returns their places
// in the list, in ascending order.
func choose(nodes []Node, have []int, replicas int) []int {
	chosen := slices.Clone(have)
	for len(chosen) < replicas {
		best := -1
		for at := range nodes {
			if nodes[at].takes() && !slices.Contains(chosen, at) &&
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

// better says whether a node is to be preferred to another one with a lower id.
func better(nodes []Node, chosen []int, at, than int) bool {
	mine, other := rackTaken(nodes, chosen, at), rackTaken(nodes, chosen, than)
	if mine != other {
		return other
	}
	return nodes[at].Replicas < nodes[than].Replicas
}

// rackTaken says whether a replica is in the node's rack. A node without one is a rack of its own.
func rackTaken(nodes []Node, chosen []int, at int) bool {
	return nodes[at].Rack != "" && slices.ContainsFunc(chosen, func(c int) bool {
		return nodes[c].Rack == nodes[at].Rack
	})
}

// takes says whether the node may get another replica.
func (n *Node) takes() bool {
	return !n.Leaves() && n.Replicas < n.replicasMax()
}

func (n *Node) replicasMax() int {
	if n.ReplicasMax == 0 {
		return core.PartitionsPerNodeMax
	}
	return int(min(n.ReplicasMax, core.PartitionsPerNodeMax))
}

// placementAllowed checks a placement against the state that it meets: nodes may have gone or been
// filled since it was planned.
func (m *Metadata) placementAllowed(p Placement, partitions int) *proto.Error {
	if len(p) != partitions {
		return proto.CodeInvalidRequest.Errorf("%d partitions were placed, but %d were requested",
			len(p), partitions)
	}
	added := map[core.NodeID]int{}
	for i := range p {
		if !m.known(p[i].Voters) || !slices.Contains(p[i].Voters, p[i].Leader) {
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
