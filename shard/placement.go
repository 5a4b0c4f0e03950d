package shard

import (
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
		if core.ShardOf(id, m.Options.Shards) != m.Options.Shard {
			continue
		}
		// Also open a replica that exists on disk although this metadata does not assign it to this
		// node. Newer metadata may assign it here again, and the leader epoch stored with the
		// replica shows whether that has happened.
		at := Placement(metadata.PlacementOf(state, id))
		if a := at.leaderAssignment(); !m.clustered() || a.Includes(m.Options.Rules.Node) ||
			m.Store.Exists(at.identity()) {
			placements = append(placements, at)
		}
	}
	return placements
}
