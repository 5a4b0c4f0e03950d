package cluster

import (
	"encoding/binary"
	"maps"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A single broker takes its topic defaults from its configuration, so a restart can lower them without the confirmation
// that a change of a topic needs. From core.LevelSafeDefaults on, the broker therefore records the defaults that delete
// messages. A lower one applies only once it is recorded, and that same command gives the existing topics the former
// value as their own setting. A crash or a failed write leaves the higher value in effect. See ADR 13.

// RetentionDefaults records a single broker's defaults for retention.ms and retention.bytes.
type RetentionDefaults struct {
	Time  time.Duration
	Bytes core.Size
}

func (*RetentionDefaults) kind() uint8 { return kindRetentionDefaults }

func (c *RetentionDefaults) append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(c.Time)), uint64(c.Bytes))
}

func (c *RetentionDefaults) decode(r *reader) {
	c.Time, c.Bytes = time.Duration(r.U64()), core.Size(r.U64())
}

// KeptDefault is a former default that topics have kept as their own setting.
type KeptDefault struct {
	Setting
	Topics int
}

// ConfiguredRetention returns the command that records the defaults in this node's configuration.
func (m *Metadata) ConfiguredRetention() RetentionDefaults {
	return RetentionDefaults{m.options.Defaults.RetentionTime, m.options.Defaults.RetentionBytes}
}

// RetentionUnrecorded reports whether the metadata needs the command that ConfiguredRetention returns.
func (m *Metadata) RetentionUnrecorded() bool {
	return m.defaults == nil && m.featureLevel >= core.LevelSafeDefaults &&
		(m.retention == nil || *m.retention != m.ConfiguredRetention())
}

// localDefaults returns the defaults of a broker that has no cluster-wide ones.
func (m *Metadata) localDefaults() core.TopicConfig {
	defaults := m.options.Defaults
	if m.retention != nil {
		defaults.RetentionTime = max(defaults.RetentionTime, m.retention.Time)
		defaults.RetentionBytes = max(defaults.RetentionBytes, m.retention.Bytes)
	}
	return defaults
}

// recordRetention applies the command. It ignores this node's configuration, which may differ during a replay.
func (m *Metadata) recordRetention(c RetentionDefaults, change *Change) {
	if before := m.retention; before != nil {
		former := builtInDefaults()
		former.RetentionTime, former.RetentionBytes = before.Time, before.Bytes
		for _, s := range former.List(nil) {
			if s.Name == proto.TopicConfigRetentionMs && c.Time < before.Time ||
				s.Name == proto.TopicConfigRetentionBytes && c.Bytes < before.Bytes {
				m.keepDefault(Setting{s.Name, s.Value}, change)
			}
		}
	}
	m.retention, m.configErrors = &c, nil
	m.configure()
}

// keepDefault gives a setting to every topic that follows the default.
func (m *Metadata) keepDefault(s Setting, change *Change) {
	kept := KeptDefault{Setting: s}
	for name, topic := range m.byName.all {
		if _, own := topic.Overrides[s.Key]; !own && !core.TopicReserved(name) {
			after := *topic
			after.Overrides = map[string]string{s.Key: s.Value}
			maps.Copy(after.Overrides, topic.Overrides)
			m.topicPut(&after, topic.Config.Queue.DeadLetterTopic)
			kept.Topics++
		}
	}
	if kept.Topics > 0 {
		change.Kept = append(change.Kept, kept)
	}
}
