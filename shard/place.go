package shard

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// Place is a partition of a topic.
type Place struct {
	Topic  *core.Topic
	Number core.PartitionNumber
	// Base and Target come from its cluster.Appointment. Base is nil when the epoch is active.
	Base, Target []core.NodeID
}

// placeOf returns the placement of an existing partition.
func placeOf(metadata *cluster.Metadata, id core.PartitionID) Place {
	topic, number, _ := metadata.Partition(id)
	a, _ := metadata.Appointment(id)
	at := Place{Topic: topic, Number: number, Target: a.Target}
	if !a.Active {
		at.Base = withoutLostFolder(metadata, a.Base)
	}
	return at
}

// withoutLostFolder removes a node whose data directory is being replaced from a base, provided the
// quorum size stays the same: one node out of an odd number. A leader among suspect replicas waits
// for the whole base.
func withoutLostFolder(metadata *cluster.Metadata, base []core.NodeID) []core.NodeID {
	lost := slices.IndexFunc(base, func(id core.NodeID) bool {
		n := metadata.Node(id)
		return n != nil && n.Replacement != [16]byte{}
	})
	if lost < 0 || len(base) < 3 || len(base)%2 == 0 {
		return base
	}
	return slices.Concat(base[:lost], base[lost+1:])
}

func (at Place) appointment() replica.Appointment {
	p := &at.Topic.Partitions[at.Number]
	a := replica.Appointment{Epoch: core.Term(max(p.LeaderEpoch, 0)), Leader: p.Leader,
		Voters: replica.Voters{p.Leader}, Active: at.Base == nil}
	copy(a.Voters[:], p.Voters)
	copy(a.Base[:], at.Base)
	copy(a.Target[:], at.Target)
	return a
}

func (at Place) identity() segment.LogIdentity {
	return segment.LogIdentity{Partition: at.Topic.Partitions[at.Number].ID, Topic: at.Topic.ID,
		Number: at.Number, Name: at.Topic.Name}
}

// Places returns the partitions to open on this shard at startup. It blocks.
func (m *Machine) Places(metadata *cluster.Metadata) (places []Place) {
	if m.clustered() && !m.registeredIn(metadata) {
		return nil
	}
	for _, id := range partitionIDs(metadata) {
		if core.ShardOf(id, m.Options.Shards) != m.Options.Shard {
			continue
		}
		// Also open a replica that this metadata omits. Newer metadata may include it again, which
		// its promise reveals.
		at := placeOf(metadata, id)
		if a := at.appointment(); !m.clustered() || a.Includes(m.Options.Rules.Node) ||
			m.Store.Has(at.identity()) {
			places = append(places, at)
		}
	}
	return places
}

// registeredIn reports whether the metadata has this data directory registered for this node.
// Earlier metadata applied to the directory that this one replaced.
func (m *Machine) registeredIn(metadata *cluster.Metadata) bool {
	n := metadata.Node(m.Options.Rules.Node)
	return n != nil && n.Incarnation == m.Options.Incarnation
}

// partitionIDs returns the partition IDs of all topics.
func partitionIDs(metadata *cluster.Metadata) (ids []core.PartitionID) {
	metadata.View().TopicsAfter("", func(t *core.Topic) bool {
		for i := range t.Partitions {
			ids = append(ids, t.Partitions[i].ID)
		}
		return true
	})
	return ids
}
