package cluster

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// LeaderAssignment is the metadata's record of a partition's leader and replicas. Epochs only rise.
type LeaderAssignment struct {
	// Epoch is -1 for a partition created by a standalone broker. The epoch of such a partition is
	// stored in its log instead.
	Epoch  core.LeaderEpoch
	Leader core.NodeID
	Voters []core.NodeID // ascending
	// Base lists the voters of the last active epoch. A majority of them has every committed entry.
	Base []core.NodeID
	// Active means that a majority of Voters has the epoch's first entry. Voters then becomes the
	// next epoch's Base.
	Active bool
	// Target lists the planned voters, or is nil if no change is planned.
	Target []core.NodeID
}

// transition holds the extra state of a leader assignment whose epoch is not active or whose voters
// are planned to change. Most partitions have none.
type transition struct {
	base   []core.NodeID // nil: the epoch is active
	target []core.NodeID
}

// PartitionsAssignLeaders starts the next epoch of some partitions, such as all that a failed node
// led.
type PartitionsAssignLeaders struct {
	Items []LeaderChange
}

// LeaderChange is the next epoch of one partition.
type LeaderChange struct {
	Partition core.PartitionID
	Epoch     core.LeaderEpoch
	Leader    core.NodeID
	Voters    []core.NodeID // ascending; empty leaves them unchanged
}

// PartitionsActive records that a majority of the voters has the first entry of an epoch.
type PartitionsActive struct {
	Items []Active
}

// Active identifies an epoch of a partition.
type Active struct {
	Partition core.PartitionID
	Epoch     core.LeaderEpoch
}

// PartitionsPlan sets the voters that partitions will have once the new replicas catch up.
type PartitionsPlan struct {
	Items []Plan
}

// Plan lists the planned voters of one partition.
type Plan struct {
	Partition core.PartitionID
	Target    []core.NodeID // ascending; empty cancels the plan
}

func (*PartitionsAssignLeaders) kind() uint8 { return kindPartitionsAssignLeaders }
func (*PartitionsActive) kind() uint8        { return kindPartitionsActive }
func (*PartitionsPlan) kind() uint8          { return kindPartitionsPlan }

func (c *PartitionsAssignLeaders) append(b []byte) []byte {
	return appendList(b, c.Items, func(b []byte, i LeaderChange) []byte {
		b = binary.BigEndian.AppendUint64(b, uint64(i.Partition))
		b = binary.BigEndian.AppendUint32(b, uint32(i.Epoch))
		return appendNodes(binary.BigEndian.AppendUint32(b, uint32(i.Leader)), i.Voters)
	})
}

func (c *PartitionsAssignLeaders) decode(r *reader) {
	for range r.count(8 + 4 + 4 + 1) {
		c.Items = append(c.Items, LeaderChange{core.PartitionID(r.U64()), core.LeaderEpoch(r.U32()),
			core.NodeID(r.U32()), r.nodes()})
	}
}

func (c *PartitionsActive) append(b []byte) []byte {
	return appendList(b, c.Items, func(b []byte, i Active) []byte {
		b = binary.BigEndian.AppendUint64(b, uint64(i.Partition))
		return binary.BigEndian.AppendUint32(b, uint32(i.Epoch))
	})
}

func (c *PartitionsActive) decode(r *reader) {
	for range r.count(8 + 4) {
		c.Items = append(c.Items, Active{core.PartitionID(r.U64()), core.LeaderEpoch(r.U32())})
	}
}

func (c *PartitionsPlan) append(b []byte) []byte {
	return appendList(b, c.Items, func(b []byte, i Plan) []byte {
		return appendNodes(binary.BigEndian.AppendUint64(b, uint64(i.Partition)), i.Target)
	})
}

func (c *PartitionsPlan) decode(r *reader) {
	for range r.count(8 + 1) {
		c.Items = append(c.Items, Plan{core.PartitionID(r.U64()), r.nodes()})
	}
}

// appendNodes appends a short list of nodes: count u8, ids u32.
func appendNodes(b []byte, nodes []core.NodeID) []byte {
	core.Assert(len(nodes) <= core.ReplicasMax, "a partition must not exceed the maximum number of replicas")
	b = append(b, uint8(len(nodes)))
	for _, node := range nodes {
		b = binary.BigEndian.AppendUint32(b, uint32(node))
	}
	return b
}

func (r *reader) nodes() (nodes []core.NodeID) {
	n := r.U8()
	r.Require(n <= core.ReplicasMax)
	for range n {
		nodes = append(nodes, core.NodeID(r.U32()))
	}
	return nodes
}

// LeaderAssignment returns a partition's leader and replicas, or false if it does not exist.
func (m *Metadata) LeaderAssignment(id core.PartitionID) (LeaderAssignment, bool) {
	topic, number, state := m.Partition(id)
	if state != PartitionLive || topic == nil {
		return LeaderAssignment{}, false
	}
	return m.leaderAssignment(&topic.Partitions[number]), true
}

// Stable reports whether all epochs are active and no change of voters is planned.
func (m *Metadata) Stable() bool { return m.transitions.size == 0 }

// LeaderAssignments calls the callback for every partition, and stops when it returns false. The
// *LeaderAssignment is valid only during the callback.
func (m *Metadata) LeaderAssignments(each func(*core.Topic, core.PartitionID, *LeaderAssignment) bool) {
	var a LeaderAssignment
	for _, topic := range m.byName.all {
		for i := range topic.Partitions {
			a = m.leaderAssignment(&topic.Partitions[i])
			if !each(topic, topic.Partitions[i].ID, &a) {
				return
			}
		}
	}
}

func (m *Metadata) leaderAssignment(p *core.TopicPartition) LeaderAssignment {
	a := LeaderAssignment{Epoch: p.LeaderEpoch, Leader: p.Leader, Voters: p.Voters, Active: true}
	if a.Voters == nil {
		a.Voters = []core.NodeID{p.Leader}
	}
	a.Base = a.Voters
	if u, ok := m.transitions.get(p.ID); ok {
		a.Target = u.target
		if u.base != nil {
			a.Base, a.Active = u.base, false
		}
	}
	return a
}

// eachReplica calls each for every node that has a replica, or will have one.
func (a *LeaderAssignment) eachReplica(each func(core.NodeID)) {
	for _, node := range a.Voters {
		each(node)
	}
	for _, node := range a.Base {
		if !slices.Contains(a.Voters, node) {
			each(node)
		}
	}
	for _, node := range a.Target {
		if !slices.Contains(a.Voters, node) && !slices.Contains(a.Base, node) {
			each(node)
		}
	}
}

// addLoad adds a partition to its nodes' replica and leader counts, or subtracts it if by is -1. It
// modifies m.nodes in place, so that slice must not be shared.
func (m *Metadata) addLoad(p *core.TopicPartition, by int) {
	a := m.leaderAssignment(p)
	a.eachReplica(func(node core.NodeID) {
		if at, known := m.nodeAt(node); known {
			m.nodes[at].Replicas += by
		}
	})
	if at, known := m.nodeAt(a.Leader); known {
		m.nodes[at].Leaders += by
	}
}

// setTransition stores the parts of a leader assignment that are not kept in its topic.
func (m *Metadata) setTransition(id core.PartitionID, base, target []core.NodeID) {
	if base == nil && target == nil {
		m.transitions = m.transitions.without(id)
	} else {
		m.transitions = m.transitions.with(id, transition{base, target})
	}
	if target == nil {
		m.moving = m.moving.without(id)
	} else {
		m.moving = m.moving.with(id, struct{}{})
	}
}

// partitionsChange applies a set of changes to partitions, which may belong to different topics.
// Each topic is copied once, however many of its partitions change. The callback passed to the do
// method returns false to skip a change that is no longer valid.
type partitionsChange struct {
	m      *Metadata
	topics map[core.TopicID]*core.Topic
	order  []*core.Topic
	change *Change
}

func (m *Metadata) changePartitions(change *Change) *partitionsChange {
	m.nodes = slices.Clone(m.nodes)
	return &partitionsChange{m: m, topics: map[core.TopicID]*core.Topic{}, change: change}
}

func (c *partitionsChange) do(id core.PartitionID,
	rule func(p *core.TopicPartition, a *LeaderAssignment) bool) {
	topic, number, state := c.m.Partition(id)
	if state != PartitionLive || topic == nil {
		return
	}
	own := c.topics[topic.ID]
	if own != nil {
		topic = own
	}
	before := topic.Partitions[number]
	after, a := before, c.m.leaderAssignment(&before)
	c.m.addLoad(&before, -1)
	if rule(&after, &a) {
		if own == nil {
			copied := *topic
			copied.Partitions = slices.Clone(topic.Partitions)
			own = &copied
			c.topics[topic.ID], c.order = own, append(c.order, own)
		}
		own.Partitions[number] = after
		c.change.Partitions = append(c.change.Partitions, id)
	}
	c.m.addLoad(&after, 1)
}

func (c *partitionsChange) end() {
	for _, topic := range c.order {
		c.m.topicPut(topic, topic.Config.Queue.DeadLetterTopic)
	}
}

func (m *Metadata) partitionsAssignLeaders(c *PartitionsAssignLeaders, change *Change) {
	changes := m.changePartitions(change)
	for _, i := range c.Items {
		changes.do(i.Partition, func(p *core.TopicPartition, a *LeaderAssignment) bool {
			voters := i.Voters
			if len(voters) == 0 {
				voters = a.Voters
			}
			if i.Epoch <= a.Epoch || !slices.Contains(voters, i.Leader) || !m.validReplicas(voters) {
				return false
			}
			target := a.Target
			if slices.Equal(target, voters) {
				target = nil
			}
			p.LeaderEpoch, p.Leader, p.Voters = i.Epoch, i.Leader, voters
			m.leadersEpoch = m.epoch
			m.setTransition(i.Partition, a.Base, target)
			return true
		})
	}
	changes.end()
}

func (m *Metadata) partitionsActive(c *PartitionsActive, change *Change) {
	changes := m.changePartitions(change)
	for _, i := range c.Items {
		changes.do(i.Partition, func(_ *core.TopicPartition, a *LeaderAssignment) bool {
			if i.Epoch != a.Epoch || a.Active {
				return false
			}
			m.setTransition(i.Partition, nil, a.Target)
			return true
		})
	}
	changes.end()
}

func (m *Metadata) partitionsPlan(c *PartitionsPlan, change *Change) {
	changes := m.changePartitions(change)
	for _, i := range c.Items {
		changes.do(i.Partition, func(_ *core.TopicPartition, a *LeaderAssignment) bool {
			if len(i.Target) > 0 && !m.validReplicas(i.Target) {
				return false
			}
			base := a.Base
			if a.Active {
				base = nil
			}
			target := i.Target
			if slices.Equal(target, a.Voters) {
				target = nil
			}
			m.setTransition(i.Partition, base, target)
			return true
		})
	}
	changes.end()
}

// validReplicas reports whether a replica list is valid: non-empty, registered, ascending and
// unique.
func (m *Metadata) validReplicas(nodes []core.NodeID) bool {
	for i, node := range nodes {
		if m.Node(node) == nil || i > 0 && nodes[i-1] >= node {
			return false
		}
	}
	return len(nodes) > 0
}
