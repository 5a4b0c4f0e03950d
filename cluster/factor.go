package cluster

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// FactorSet changes a topic's replication factor. The controller adds or removes the replicas.
type FactorSet struct {
	Topic    core.TopicID
	Replicas uint16
}

func (*FactorSet) kind() uint8 { return kindFactorSet }

func (c *FactorSet) append(b []byte) []byte {
	return binary.BigEndian.AppendUint16(append(b, c.Topic[:]...), c.Replicas)
}

func (c *FactorSet) decode(r *reader) { c.Topic, c.Replicas = r.id(), r.U16() }

func (m *Metadata) factorSet(c *FactorSet) *proto.Error {
	topic, ok := m.byID.get(c.Topic)
	if !ok {
		return topicUnknown("", c.Topic)
	}
	for _, name := range []string{topic.Name, core.ArchiveTopic(topic.ID), proto.ScheduleTopic(topic.Name)} {
		if before, ok := m.byName.get(name); ok {
			after := *before
			after.Replicas = int(c.Replicas)
			m.topicPut(&after, after.Config.Queue.DeadLetterTopic)
		}
	}
	m.adjustCoordinatorTopics()
	return nil
}

// DesiredReplicas returns how many replicas a topic's partitions should have, given the nodes that
// are not being decommissioned.
func (m *Metadata) DesiredReplicas(topic *core.Topic) int {
	nodes := m.RemainingNodes()
	return max(1, min(topic.Factor(nodes), nodes, core.ReplicasMax))
}

// RemainingNodes returns the number of nodes that are not being decommissioned.
func (m *Metadata) RemainingNodes() (nodes int) {
	for i := range m.nodes {
		if !m.nodes[i].Decommissioning {
			nodes++
		}
	}
	return nodes
}

// DesiredVoters returns how many metadata voters the cluster should have, not counting nodes that
// are being decommissioned.
func (m *Metadata) DesiredVoters() int {
	var racks []string
	for i := range m.nodes {
		if !m.nodes[i].Decommissioning {
			racks = append(racks, m.nodes[i].Rack)
		}
	}
	return core.DesiredVoters(m.FeatureLevel(), racks)
}

// factorDefault returns the default replication factor. Release 0.1 does not support auto.
func (m *Metadata) factorDefault(rules Rules) uint16 {
	if m.featureLevel < core.LevelCluster {
		return max(1, rules.ReplicasDefault)
	}
	return rules.ReplicasDefault
}

// factorAllowed rejects more replicas than there are nodes.
func (m *Metadata) factorAllowed(name string, replicas uint16) *proto.Error {
	most, why := m.RemainingNodes(), "the number of brokers"
	if most > core.ReplicasMax {
		most, why = core.ReplicasMax, "the maximum for a partition"
	}
	if int(replicas) <= most {
		return nil
	}
	return withLimit(uint64(most), proto.CodeInvalidReplicationFactor.Errorf(
		"topic %s cannot have %d replicas, because each needs its own broker: the replication factor must be 1 to %d (%s)",
		core.Quote(name), replicas, most, why))
}
