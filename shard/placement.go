package shard

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/metadata"
)

// Placement identifies a partition of a topic, and the nodes that its replicas are moving between.
type Placement metadata.Placement

func (at Placement) leaderAssignment() replica.LeaderAssignment {
	p := &at.Topic.Partitions[at.Number]
	a := replica.LeaderAssignment{Epoch: core.Term(max(p.LeaderEpoch, 0)), Leader: p.Leader,
		Voters: replica.Voters{p.Leader}, Active: at.Base == nil}
	copy(a.Voters[:], p.Voters)
	copy(a.Base[:], at.Base)
	a.BaseReduced = len(at.Base) > a.Base.Count()
	copy(a.Target[:], at.Target)
	return a
}

func (at Placement) identity() segment.LogIdentity {
	return segment.LogIdentity{Partition: at.Topic.Partitions[at.Number].ID, Topic: at.Topic.ID,
		Number: at.Number, Name: at.Topic.Name}
}

// Placements returns the partitions to open on this shard at startup. It blocks.
func (m *Machine) Placements(state *cluster.Metadata) (placements []Placement) {
	if m.clustered() && !metadata.Registered(state, &m.Options) {
		return nil
	}
	for _, id := range metadata.PartitionIDs(state) {
		if m.LocalAddress(id) != m.Address() {
			continue
		}
		// Also open a replica that exists on disk although this metadata does not assign it to this
		// node. Newer metadata may assign it here again, and the leader epoch stored with the
		// replica shows whether that has happened.
		at := Placement(metadata.PlacementOf(state, id))
		if m.hasReplica(at) || m.Store.Exists(at.identity()) {
			placements = append(placements, at)
		}
	}
	return placements
}

// hasReplica reports whether the metadata gives this node a replica of a partition.
func (m *Machine) hasReplica(at Placement) bool {
	a := at.leaderAssignment()
	return !m.clustered() || a.Includes(m.Options.Rules.Node)
}

// place chooses the shard of a replica that is new to this node, along with those of the topic's other new replicas.
// state is needed only in a cluster.
func (m *Machine) place(at Placement, state *cluster.Metadata) {
	shards := m.Ports.Shards
	isNew := func(id core.PartitionID) bool {
		_, placed := shards.Lookup(id)
		return !placed
	}
	if id := at.Topic.Partitions[at.Number].ID; shards == nil || !isNew(id) || !m.hasReplica(at) {
		return
	}
	var ids []core.PartitionID
	for i := range at.Topic.Partitions {
		id := at.Topic.Partitions[i].ID
		if isNew(id) && (!m.clustered() || m.hasReplica(Placement(metadata.PlacementOf(state, id)))) {
			ids = append(ids, id)
		}
	}
	shards.Place(at.Topic.ID, ids, m.Options.Shards)
}

// PlaceAll fills the node's shard map at startup, before any shard opens its partitions.
func (m *Machine) PlaceAll(state *cluster.Metadata, owners *segment.Owners) {
	shards := m.Ports.Shards
	for _, id := range slices.Sorted(maps.Keys(owners.Journaled)) {
		if _, _, found := state.Partition(id); found != cluster.PartitionDeleted && id != core.MetadataPartition {
			shards.Set(id, owners.Journaled[id])
		}
	}
	ids := metadata.PartitionIDs(state)
	for _, id := range ids {
		if _, journaled := owners.Journaled[id]; !journaled {
			if shard, required := owners.Required(id); required {
				shards.Set(id, shard)
			}
		}
	}
	for _, id := range ids {
		m.place(Placement(metadata.PlacementOf(state, id)), state)
	}
}

// KeepPlaces adds the replicas that this shard has opened only because it found their files to the shard map. No other
// thread may be adding entries.
func (m *Machine) KeepPlaces() {
	for id := range m.replicas.byID {
		if _, placed := m.Ports.Shards.Lookup(id); !placed {
			m.Ports.Shards.Set(id, m.Options.Shard)
		}
	}
}
