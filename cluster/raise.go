package cluster

import (
	"encoding/binary"
	"maps"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// FeatureRaise migrates metadata from below core.LevelFloor. Unlike FeatureFinalize, it is never rejected,
// and it makes the broker delete nothing. Nodes that are down apply it before they open their partitions.
type FeatureRaise struct {
	Level core.Level
}

func (*FeatureRaise) kind() uint8 { return kindFeatureRaise }

func (c *FeatureRaise) append(b []byte) []byte {
	return binary.BigEndian.AppendUint16(b, uint16(c.Level))
}

func (c *FeatureRaise) decode(r *reader) { c.Level = core.Level(r.U16()) }

// Raised describes what a FeatureRaise has changed besides the level.
type Raised struct {
	// KeptArchives names the topics whose retention.unfinished went from delete to keep.
	KeptArchives []string
	// NoRoom means that the metadata was too large for the settings that finalizing adds to topics.
	NoRoom bool
}

// NeedsRaise reports whether an earlier release wrote the metadata at a level that this build doesn't serve at.
func (m *Metadata) NeedsRaise() bool { return m.epoch > 0 && m.FeatureLevel() < core.LevelFloor }

// featureRaise applies the command. A repeated one changes nothing.
func (m *Metadata) featureRaise(level core.Level, change *Change) {
	if m.featureLevel >= level {
		return
	}
	if m.featureLevel == core.LevelOperations {
		change.Raised.KeptArchives = m.keepArchives()
	}
	before := m.Clone()
	m.setLevel(level, change)
	if len(m.AppendSnapshot(nil)) <= snapshotBytesMax {
		return
	}
	// Release 0.2 had no size limit. Without the added settings, topics keep their unfinished jobs.
	*m = *before
	m.featureLevel, m.configErrors = level, nil
	m.configure()
	m.adjustCoordinatorTopics()
	change.Tiered, change.Raised.NoRoom = nil, true
}

// keepArchives sets retention.unfinished=keep on the topics whose archived dead jobs core.LevelRecovery
// would delete, and returns their names.
func (m *Metadata) keepArchives() (names []string) {
	for name, topic := range m.byName.all {
		_, hasArchive := m.byName.get(core.ArchiveTopic(topic.ID))
		if !hasArchive || topic.Config.Mirror || topic.Config.RetentionUnfinished != core.UnfinishedDelete {
			continue
		}
		after := *topic
		after.Overrides = maps.Clone(topic.Overrides)
		after.Overrides[proto.TopicConfigRetentionUnfinished] = "keep"
		after.Config.RetentionUnfinished = core.UnfinishedKeep
		m.topicPut(&after, topic.Config.Queue.DeadLetterTopic)
		names = append(names, name)
	}
	return names
}
