package cluster

import (
	"maps"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// archiveSettings configure a core.ArchiveTopic. Retention is off, because each partition of the source
// topic trims its own archive.
var archiveSettings = []Setting{{"cleanup.policy", "delete"}, {"durability", "sync"},
	{"retention.bytes", "unlimited"}, {"retention.ms", "unlimited"}, {"segment.bytes", "32MB"}}

// PlanArchive returns the command that gives a topic's archive as many partitions as the topic has, or nil
// if it has them. An archive shares its topic's replication factor and tiering, and is deleted with it.
func (m *Metadata) PlanArchive(source, id core.TopicID, rules Rules) (Command, *proto.Error) {
	topic, err := m.topicNamed("", source)
	if err != nil {
		return nil, err
	}
	name, partitions := core.ArchiveTopic(source), uint32(len(topic.Partitions))
	archive, exists := m.byName.get(name)
	if !exists {
		archive = &core.Topic{Replicas: topic.Replicas}
	}
	added := len(topic.Partitions) - len(archive.Partitions)
	if added <= 0 {
		return nil, nil
	}
	if err := m.partitionsAllowed(name, partitions, len(archive.Partitions), nil); err != nil {
		return nil, err
	}
	placement, err := m.place(added, archive, rules)
	if err != nil {
		return nil, err
	}
	if exists {
		return &TopicAlter{Topic: archive.ID, Partitions: partitions, Leader: rules.Node, Placement: placement}, nil
	}
	c := &TopicCreate{Topic: id, Name: name, Partitions: partitions, Replicas: uint16(topic.Replicas),
		Leader: rules.Node, Overrides: archiveSettings, Placement: placement}
	return c, m.Allowed(c)
}

// inheritTiering gives a new archive its source's own setting for tiering. It does nothing to other topics.
func (m *Metadata) inheritTiering(topic *core.Topic) *proto.Error {
	id, isArchive := core.ArchiveSource(topic.Name)
	if !isArchive {
		return nil
	}
	source, exists := m.byID.get(id)
	if !exists {
		return topicUnknown("", id)
	}
	copyTiering(topic, source)
	return nil
}

// tierArchive makes a topic's archive follow a change of the topic's tiering.
func (m *Metadata) tierArchive(source *core.Topic, change *Change) {
	before, exists := m.byName.get(core.ArchiveTopic(source.ID))
	if !exists || before.Overrides[keyTiered] == source.Overrides[keyTiered] {
		return
	}
	after := *before
	after.Overrides = maps.Clone(before.Overrides)
	copyTiering(&after, source)
	after.Config = m.config(&after)
	m.topicPut(&after, "")
	change.Tiered = append(change.Tiered, &after)
}

func copyTiering(archive, source *core.Topic) {
	delete(archive.Overrides, keyTiered)
	if value, own := source.Overrides[keyTiered]; own {
		archive.Overrides[keyTiered] = value
	}
}
