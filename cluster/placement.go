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
	Pin    []core.NodeID // see pin.go; set for all of a placement's partitions, or for none
}

func (p Placement) pinned() bool { return len(p) > 0 && p[0].Pin != nil }

func (p Placement) append(b []byte) []byte {
	if p == nil { // a standalone broker stores no placement
		return b
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(p)))
	for _, r := range p {
		b = appendNodes(binary.BigEndian.AppendUint32(b, uint32(r.Leader)), r.Voters)
	}
	if p.pinned() {
		for _, r := range p {
			b = appendNodes(b, r.Pin)
		}
	}
	return b
}

// placement reads a placement, which is never empty. It is the last field of its command, so any
// remaining bytes are its pins.
func (r *reader) placement() Placement {
	p := make(Placement, r.count(4+1))
	for i := range p {
		p[i] = Replicas{Leader: core.NodeID(r.U32()), Voters: r.nodes()}
	}
	if len(r.Rest) > 0 {
		for i := range p {
			p[i].Pin = r.pin()
		}
	}
	r.Require(len(p) > 0)
	return p
}

// place places new partitions. It returns nil on a standalone broker or if there are no new partitions.
func (m *Metadata) place(partitions int, topic *core.Topic, rules Rules) (Placement, *proto.Error) {
	if rules.Assignment != nil {
		return m.placeAssigned(partitions, topic, rules)
	}
	if !m.Clustered() || partitions == 0 {
		return nil, nil
	}
	config, _ := core.ParseTopicConfig(topic.Overrides, m.Defaults()) // a planned topic has no Config yet
	return m.Place(partitions, m.DesiredReplicas(topic), &config, rules.Conditions())
}

// Place chooses nodes for new partitions: least loaded first, and one replica per rack where
// possible. The leader is the node that leads the fewest of the new partitions, then the fewest of
// other queues if the topic is one, and then the fewest overall. With fewer nodes than replicas, each node gets one. The leader
// is in one of the topic's leader racks if possible.
//
// From core.LevelSafeguards on, a shardPlacer also spreads the partitions over each node's shards.
//
// Nodes that are full, down or draining get only the replicas that other nodes cannot accept. That is
// better than omitting a replica: a partition with three replicas tolerates the loss of one, and a
// partition with two does not.
func (m *Metadata) Place(partitions, replicas int, config *core.TopicConfig, c Conditions) (Placement, *proto.Error) {
	recent := cmp.Or(c.Recent, new(RecentLoad))
	recent.update(m)
	p, shards := m.planner(c), m.newShardPlacer(recent)
	p.leaderRacks = config.LeaderRacks
	if config.Queue.DeadLetterTopic != "" {
		for at := range p.nodes {
			p.nodes[at].queueLeaders = recent.queueLeaders[at]
		}
	}
	p.reserveRunning()
	p.markCrowded()
	p.countProposed()
	shards.sortNodes(p.order)
	// Crowded nodes come last, so that leaders rotate in the same order as replicas. Otherwise they would be uneven.
	slices.SortStableFunc(p.order, func(a, b int) int { return core.CompareBools(p.nodes[a].crowded, p.nodes[b].crowded) })
	leads := make([]int, len(p.nodes)) // leaderships among the new partitions
	placed := make(Placement, partitions)
	for i := range placed {
		chosen := p.chooseForEmpty(replicas)
		if len(chosen) == 0 {
			return nil, withLimit(uint64(i), proto.CodeInvalidPartitionCount.Errorf(
				"cannot place %d partitions: there is room for only %d, because a node holds at most %d replicas and a draining node accepts none",
				partitions, i, core.PartitionsPerNodeMax))
		}
		leader := p.firstLeader(chosen, leads)
		chosen = p.choose(chosen, replicas, load{}, func(n *candidate) bool {
			return !n.Decommissioning && n.Replacement == [16]byte{}
		})
		for _, at := range chosen {
			n := &p.nodes[at]
			n.Replicas++
			n.reserve(ReplicaUsage{}, true)
			// Balancing by load leaves the counts uneven, and a new topic must not make up for that.
			if len(c.Usage) > 0 {
				n.added++
			}
		}
		p.nodes[leader].Leaders++
		leads[leader]++
		placed[i] = Replicas{Leader: p.nodes[leader].ID, Voters: p.ids(chosen)}
	}
	return shards.arrange(placed), nil
}

// countProposed keeps topics that are created at the same time from all choosing the same nodes. A proposal
// may still fail, so it doesn't count toward a node's limit.
func (p *planner) countProposed() {
	for _, placement := range p.Proposed {
		for _, r := range placement {
			for _, node := range r.Voters {
				if at, known := p.m.nodeAt(node); known {
					if p.nodes[at].proposed++; node == r.Leader {
						p.nodes[at].Leaders++
					}
				}
			}
		}
	}
}

// crowdedShare is the multiple of the mean load above which a node is the last choice for a new partition.
const crowdedShare = 1.2

func (p *planner) markCrowded() {
	for at := range p.nodes {
		p.spread.nodes[at] = p.nodes[at].reported.ofReplica()
	}
	p.spread.setMean(func(at int) bool { return p.nodes[at].available })
	for at := range p.nodes {
		n := &p.nodes[at]
		n.crowded = n.diskUsed(0) > crowdedDisk || p.spread.share(p.spread.nodes[at]) > crowdedShare
	}
}

// chooseForEmpty chooses available nodes for an empty partition. Those without room come last.
func (p *planner) chooseForEmpty(replicas int) []int {
	chosen := p.choose(nil, replicas, load{}, func(n *candidate) bool { return n.accepts(ReplicaUsage{}, requested) })
	return p.choose(chosen, replicas, load{}, isAvailable)
}

// firstLeader chooses a new partition's leader among its nodes.
func (p *planner) firstLeader(chosen, leads []int) int {
	rank := func(at int) int {
		switch n := &p.nodes[at]; {
		case !n.mayLead:
			return 2
		case !n.fits(ReplicaUsage{}, missing):
			return 1
		}
		return 0
	}
	return slices.MinFunc(chosen, func(a, b int) int {
		return cmp.Or(rank(a)-rank(b), p.preference(p.leaderRacks, b)-p.preference(p.leaderRacks, a),
			leads[a]-leads[b], p.nodes[a].queueLeaders-p.nodes[b].queueLeaders, p.nodes[a].Leaders-p.nodes[b].Leaders,
			slices.Index(p.order, a)-slices.Index(p.order, b))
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
