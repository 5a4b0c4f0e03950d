package cluster

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// This file turns a lost cluster's metadata into that of a new one. See ADR 25.

// RestoredFor returns the state of a new single broker that has m's topics, users and settings, and
// none of its nodes, pins or preferred racks. Like any single broker, it can bootstrap a cluster.
func (m *Metadata) RestoredFor(clusterID string, node NodeRegister, now time.Time) *Metadata {
	n := m.Clone()
	n.options.ClusterID = clusterID
	n.nodes, n.retired, n.balancing, n.guards = nil, nil, false, nil
	n.deleted = nil // a single broker starts every new partition in epoch 1
	empty := NewMetadata(n.options)
	n.transitions, n.moving = empty.transitions, empty.moving
	if !m.Clustered() && m.defaults != nil && m.defaults.config == n.options.Defaults {
		n.defaults = nil // a single broker keeps following its configuration
	}
	for _, before := range m.byName.all {
		topic := *before
		topic.Overrides, topic.Config.LeaderRacks = maps.Clone(before.Overrides), ""
		delete(topic.Overrides, keyLeaderRacks)
		topic.Partitions = slices.Clone(before.Partitions)
		for i, p := range topic.Partitions {
			topic.Partitions[i] = core.TopicPartition{ID: p.ID, Leader: node.Node, LeaderEpoch: -1}
			n.setPin(p.ID, nil)
		}
		n.topicPut(&topic, topic.Config.Queue.DeadLetterTopic)
	}
	n.setDefaultRacks("", new(Change))
	n.SkipAhead(now)
	_, err := n.Apply(&node)
	core.Assert(err == nil, "metadata without nodes must accept any node")
	return n
}

// AddCoordinatorTopics creates the coordinator topics that don't exist yet. The lost cluster may have
// created them after its last snapshot, and restore points may remember their epochs and producer
// IDs. If they were created on first use, they would issue the same ones again.
func (m *Metadata) AddCoordinatorTopics(groups, transactions core.TopicID, rules Rules) *proto.Error {
	add := func(create *TopicCreate, err *proto.Error) *proto.Error {
		if err == nil {
			_, err = m.Apply(create)
		} else if err.Code == proto.CodeTopicExists {
			return nil
		}
		return err
	}
	if err := add(m.PlanGroups(groups, rules)); err != nil {
		return err
	}
	return add(m.PlanTransactions(transactions, rules))
}

// ExtendRetention makes a topic keep its messages for at least the given time.
func (m *Metadata) ExtendRetention(id core.TopicID, retentionMs string) *proto.Error {
	topic, _ := m.byID.get(id)
	wanted, _ := core.ParseTopicConfig(map[string]string{"retention.ms": retentionMs}, topic.Config)
	if wanted.RetentionTime <= topic.Config.RetentionTime {
		return nil
	}
	_, err := m.Apply(&TopicAlter{Topic: id, Set: []Setting{{"retention.ms", retentionMs}}})
	return err
}

// EpochAfterRestore returns the leader epoch in which a restored partition continues, given the
// epoch of its restore point, or 0. It is in a later era than any that the partition has been in.
// It returns false if the partition has run out of epochs.
//
// A single broker's epochs are not in the metadata, and an untiered partition has no restore point.
// The epochs of earlier restores must therefore count too.
func (m *Metadata) EpochAfterRestore(id core.PartitionID, point core.Term) (core.Term, bool) {
	a, _ := m.LeaderAssignment(id)
	epoch := max(int64(a.Epoch), int64(point), int64(m.restoredEpoch)) + leaderEpochGap
	return core.Term(epoch), epoch <= math.MaxInt32-leaderEpochGap
}

// NoteRestoredEpoch records the epoch in which a restored partition continues.
func (m *Metadata) NoteRestoredEpoch(epoch core.Term) {
	m.restoredEpoch = max(m.restoredEpoch, core.LeaderEpoch(epoch))
}

// Restored reports whether the cluster was created by a restore.
func (m *Metadata) Restored() bool { return m.restoredEpoch != 0 }
