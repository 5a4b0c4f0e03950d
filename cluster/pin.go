package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A partition that was created on nodes that its client chose is pinned. Its pin lists the assigned nodes,
// with the preferred leader first. Failovers, drains and rebuilds ignore pins. Balancing moves a pinned partition
// only toward its pin. Pins need core.LevelRecovery. See ADR 15.
//
// A list of all nodes is not a pin, because release 0.5 balanced such a partition onto new nodes. Balancing
// ignores a pin that names a removed node, or whose length is not the replication factor. Backups, mirrors and
// restores drop pins, because the new cluster has other nodes.

// PartitionRepin replaces a partition's pin, and plans the move to those nodes.
type PartitionRepin struct {
	Partition core.PartitionID
	Pin       []core.NodeID
}

func (*PartitionRepin) kind() uint8 { return kindPartitionRepin }

func (c *PartitionRepin) append(b []byte) []byte {
	return appendNodes(binary.BigEndian.AppendUint64(b, uint64(c.Partition)), c.Pin)
}

func (c *PartitionRepin) decode(r *reader) { c.Partition, c.Pin = core.PartitionID(r.U64()), r.pin() }

// pin reads a pin, which is never empty.
func (r *reader) pin() []core.NodeID {
	nodes := r.nodes()
	r.Require(nodes != nil)
	return nodes
}

func (m *Metadata) partitionRepin(c *PartitionRepin, change *Change) *proto.Error {
	target := slices.Sorted(slices.Values(c.Pin))
	if m.pin(c.Partition) == nil || !m.validReplicas(target) {
		return proto.CodeInvalidRequest.Errorf("the partition or one of the nodes %v no longer exists", c.Pin)
	}
	if m.pin(c.Partition)[0] != c.Pin[0] {
		m.repinEpoch = m.epoch
	}
	m.setPin(c.Partition, c.Pin)
	m.partitionsPlan(&PartitionsPlan{Items: []Plan{{c.Partition, target}}}, change)
	return nil
}

// TopicUnpin removes the pins of a topic's partitions, and starts balancing.
type TopicUnpin struct {
	Topic core.TopicID
}

func (*TopicUnpin) kind() uint8              { return kindTopicUnpin }
func (c *TopicUnpin) append(b []byte) []byte { return append(b, c.Topic[:]...) }
func (c *TopicUnpin) decode(r *reader)       { c.Topic = r.id() }

func (m *Metadata) planUnpin(name string) (Command, *proto.Error) {
	topic, err := m.topicNamed(name, core.TopicID{})
	if err != nil || !slices.ContainsFunc(topic.Partitions, func(p core.TopicPartition) bool { return m.pin(p.ID) != nil }) {
		return nil, err
	}
	return &TopicUnpin{topic.ID}, nil
}

func (m *Metadata) topicUnpin(c *TopicUnpin) *proto.Error {
	topic, ok := m.byID.get(c.Topic)
	if !ok {
		return topicUnknown("", c.Topic)
	}
	for i := range topic.Partitions {
		m.setPin(topic.Partitions[i].ID, nil)
	}
	m.balancing = true
	return nil
}

// RepinEpoch changes whenever a partition may have a new preferred leader.
func (m *Metadata) RepinEpoch() uint64 { return m.repinEpoch }

// Pin returns a partition's pin, or nil.
func (v *view) Pin(id core.PartitionID) []core.NodeID { return v.state.pin(id) }

func (m *Metadata) pin(id core.PartitionID) []core.NodeID { return m.pins.value(id) }

// setPin stores a pin, or removes it if pin is nil.
func (m *Metadata) setPin(id core.PartitionID, pin []core.NodeID) {
	const pinBytes, nodeBytes = 9, 4
	if before := m.pin(id); before != nil {
		m.pins = m.pins.without(id)
		m.footprint.replicas -= pinBytes + nodeBytes*len(before)
	}
	if pin != nil {
		m.pins = m.pins.with(id, pin)
		m.footprint.replicas += pinBytes + nodeBytes*len(pin)
	}
}

func (m *Metadata) appendPins(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(m.pins.size))
	for id, pin := range m.pins.all {
		b = appendNodes(binary.BigEndian.AppendUint64(b, uint64(id)), pin)
	}
	return b
}

func (m *Metadata) restorePins(r *reader) {
	for range r.count(8 + 1 + 4) {
		m.setPin(core.PartitionID(r.U64()), r.pin())
	}
}

// placeAssigned validates rules.Assignment, and returns its placement. That is nil on a standalone broker.
func (m *Metadata) placeAssigned(partitions int, topic *core.Topic, rules Rules) (Placement, *proto.Error) {
	if len(rules.Assignment) != partitions {
		return nil, proto.CodeInvalidReplicationFactor.Errorf(
			"the request adds %d partitions, but assigns replicas to %d: the numbers must be equal",
			partitions, len(rules.Assignment))
	}
	p, placed := m.planner(rules.Conditions()), make(Placement, partitions)
	for i, nodes := range rules.Assignment {
		if problem := m.assignmentProblem(nodes, m.DesiredReplicas(topic), rules); problem != "" {
			return nil, proto.CodeInvalidReplicationFactor.Errorf("invalid replica assignment for partition %d: %s",
				len(topic.Partitions)+i, problem)
		}
		leader := slices.IndexFunc(nodes, func(id core.NodeID) bool { return p.nodes[p.at(id)].mayLead })
		if leader < 0 {
			leader = slices.IndexFunc(nodes, rules.Up)
		}
		placed[i] = Replicas{Leader: nodes[leader], Voters: slices.Sorted(slices.Values(nodes))}
		// Release 0.5 accepted a list of all nodes, and balanced such partitions onto new nodes.
		if m.featureLevel >= core.LevelRecovery && len(nodes) < len(m.nodes) {
			placed[i].Pin = nodes
		}
	}
	if !m.Clustered() {
		return nil, nil
	}
	return placed, m.placementAllowed(placed, partitions)
}

// assignmentProblem returns why a new partition can't have the given nodes, or "".
func (m *Metadata) assignmentProblem(nodes []core.NodeID, replicas int, rules Rules) string {
	if len(nodes) != replicas {
		return fmt.Sprintf("it lists %d nodes, but every partition of the topic must have %d", len(nodes), replicas)
	}
	for i, id := range nodes {
		switch n := m.Node(id); {
		case n == nil:
			return fmt.Sprintf("there is no node with ID %d", int32(id))
		case slices.Contains(nodes[:i], id):
			return fmt.Sprintf("node %d is listed twice, but each replica needs its own node", id)
		case n.Decommissioning:
			return fmt.Sprintf("node %d is being decommissioned; choose another node", id)
		}
	}
	if !slices.ContainsFunc(nodes, rules.Up) {
		return fmt.Sprintf("all of its nodes %v are down; start them, or choose other nodes", nodes)
	}
	return ""
}

// pin returns a partition's pin, unless the removal of a node or a new replication factor has made it obsolete.
func (p *planner) pin(move *Move) []core.NodeID {
	pin := p.m.pin(move.Partition())
	if len(pin) != move.Topic.Factor(len(p.nodes)) || slices.ContainsFunc(pin, func(id core.NodeID) bool { return p.m.Node(id) == nil }) {
		return nil
	}
	return pin
}

// restorePreferredLeaders transfers each pinned partition to its preferred leader, if that node may lead.
func (p *planner) restorePreferredLeaders() {
	for id, pin := range p.m.pins.all {
		if topic, number, _ := p.m.Partition(id); topic != nil {
			move := p.newMove(topic, int(number))
			if p.pin(&move) != nil && move.Leader != pin[0] && move.Target == nil && slices.Contains(move.Voters, pin[0]) &&
				p.nodes[p.at(pin[0])].mayLead {
				move.To, move.Transferee = move.Voters, pin[0]
				p.add(move)
			}
		}
	}
}
