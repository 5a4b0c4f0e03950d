package spec

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

const keyDurability = "durability"

// weakerProtection says how a change of a topic's settings exposes its messages to a failure, or returns "". The broker
// has nothing to count there. But a file can make such a change by merely leaving out a setting.
func (s *state) weakerProtection(t topicState, change settingsChange) string {
	settings := maps.Clone(t.effective)
	maps.Copy(settings, change.set)
	var reasons []string
	for _, key := range change.unset {
		if value, known := s.defaultOf(key); known {
			settings[key] = value
		} else if slices.Contains([]string{keyDurability, keyTiered}, key) {
			reasons = append(reasons, fmt.Sprintf("%s changes from %s to the broker's default, which may be weaker", key, t.effective[key]))
		}
	}
	// The only errors are for a newer broker's settings, and those that topicSettings has reported.
	before, _ := core.ParseTopicConfig(t.effective, core.TopicConfig{})
	after, _ := core.ParseTopicConfig(settings, core.TopicConfig{})
	if after.Durability < before.Durability {
		reasons = append(reasons, fmt.Sprintf("durability changes from %s to %s", t.effective[keyDurability], settings[keyDurability]))
	}
	if before.Remote.Enabled && !after.Remote.Enabled {
		reasons = append(reasons, "the uploads to the bucket stop")
	}
	return strings.Join(reasons, ", and ")
}
