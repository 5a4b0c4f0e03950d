package spec

import (
	"fmt"
	"maps"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// lossRules has the topic settings with which a change can lose messages or jobs. Each function reports
// whether the configuration after a change keeps less than the one before it.
var lossRules = map[string]func(before, after *core.TopicConfig) bool{
	"retention.ms":    func(b, a *core.TopicConfig) bool { return a.RetentionTime < b.RetentionTime },
	"retention.bytes": func(b, a *core.TopicConfig) bool { return a.RetentionBytes < b.RetentionBytes },
	// Unlike reject-producers, keep lets retention.bytes delete unfinished jobs. It also lets retention.ms delete the
	// jobs that are waiting for the topic's first queue group.
	"retention.unfinished": func(b, a *core.TopicConfig) bool {
		return a.RetentionUnfinished != b.RetentionUnfinished &&
			(a.RetentionUnfinished == core.UnfinishedDelete || b.RetentionUnfinished == core.UnfinishedReject)
	},
	"message.ttl.ms": func(b, a *core.TopicConfig) bool { return a.Message.TTL < b.Message.TTL },
	"queue.expired": func(b, a *core.TopicConfig) bool {
		return a.Message.Expired == core.ExpiredDrop && b.Message.Expired != core.ExpiredDrop
	},
	"cleanup.policy": func(b, a *core.TopicConfig) bool {
		return a.Cleanup != b.Cleanup && b.Cleanup != core.CleanupCompactDelete
	},
	"min.compaction.lag.ms": func(b, a *core.TopicConfig) bool {
		return a.Cleanup.Compacts() && a.CompactionLagMin < b.CompactionLagMin
	},
	"max.compaction.lag.ms": func(b, a *core.TopicConfig) bool {
		return a.Cleanup.Compacts() && a.CompactionLagMax < b.CompactionLagMax
	},
	"delete.retention.ms": func(b, a *core.TopicConfig) bool {
		return a.Cleanup.Compacts() && a.TombstoneRetention < b.TombstoneRetention
	},
	"durability": func(b, a *core.TopicConfig) bool { return a.Durability < b.Durability },
	// The bucket then lacks new messages, and its copy of a compacted topic is deleted.
	keyTiered:          stopsUploads,
	keyUploadsDisabled: stopsUploads,
}

func stopsUploads(before, after *core.TopicConfig) bool {
	return before.Remote.Enabled && !after.Remote.Enabled
}

// lossOf says how a change of a topic's settings can lose messages or jobs, or returns "".
func (s *state) lossOf(t topicState, change settingsChange) string {
	settings := maps.Clone(t.effective)
	maps.Copy(settings, change.set)
	var reasons []string
	for _, key := range change.unset {
		value, known := s.defaultOf(key)
		if known {
			settings[key] = value
		} else if lossRules[key] != nil {
			reasons = append(reasons, fmt.Sprintf("%s changes from %s to the broker's default, which may keep less", key, t.effective[key]))
		}
	}
	// The only errors are for a newer broker's settings, and those that topicSettings has reported.
	before, _ := core.ParseTopicConfig(t.effective, core.TopicConfig{})
	after, _ := core.ParseTopicConfig(settings, core.TopicConfig{})
	for _, key := range sortedKeys(lossRules) {
		if settings[key] != t.effective[key] && lossRules[key](&before, &after) {
			reasons = append(reasons, fmt.Sprintf("%s changes from %s to %s", key, t.effective[key], settings[key]))
		}
	}
	return strings.Join(reasons, ", and ")
}
