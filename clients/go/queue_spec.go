package pulsemq

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// This file compares a QueueSpec with a topic that already exists.

// checkMatch returns an error if the topic or the group would differ from the spec after CreateQueue.
func (s QueueSpec) checkMatch(d *TopicDescription, topicExisted bool, differences []string) error {
	s.Config = maps.Clone(s.Config)
	for key := range s.topicChanges(d) {
		delete(s.Config, key)
	}
	if ofTopic := s.differences(d); topicExisted && ofTopic != "" {
		differences = slices.Insert(slices.Clip(differences), 0, ofTopic)
	}
	if len(differences) == 0 {
		return nil
	}
	return ErrTopicExists.Errorf("queue %s already exists with other settings, and was not changed: %s", d.Name,
		strings.Join(differences, "; "))
}

// topicChanges returns the settings that CreateQueue changes in an existing topic.
func (s *QueueSpec) topicChanges(d *TopicDescription) map[string]string {
	current, changes := settingsOf(d), map[string]string{}
	if s.Update {
		maps.Copy(changes, s.changedSettings(current))
	}
	// A mirror gets its dead-letter topic from its source.
	dead, known := current[proto.TopicConfigDeadLetterTopic]
	if known && dead == "" && s.deadLetterTopic() != "" && !s.KeepTopic && current[proto.TopicConfigMirror] != "true" {
		changes[proto.TopicConfigDeadLetterTopic] = s.deadLetterTopic()
	}
	return changes
}

// deadLetterTopic returns the dead-letter topic for a topic that has none, or "" if the caller wants none.
func (s *QueueSpec) deadLetterTopic() string {
	if dead, given := s.Config[proto.TopicConfigDeadLetterTopic]; given {
		return dead
	}
	return s.Name + ".dead"
}

// changedSettings returns the settings that the topic has another value for, or doesn't have.
func (s *QueueSpec) changedSettings(current map[string]string) map[string]string {
	changed := maps.Clone(s.Config)
	maps.DeleteFunc(changed, func(key, value string) bool {
		have, known := current[key]
		return known && normalSetting(key, value) == normalSetting(key, have)
	})
	return changed
}

// differences describes how the topic differs from the spec, or returns "".
func (s *QueueSpec) differences(d *TopicDescription) string {
	var list []string
	current := settingsOf(d)
	for _, key := range slices.Sorted(maps.Keys(s.changedSettings(current))) {
		if have, known := current[key]; known {
			list = append(list, fmt.Sprintf("%s is %q, not %q", key, have, s.Config[key]))
		} else {
			list = append(list, fmt.Sprintf("%q is not one of its settings", key))
		}
	}
	if s.Partitions != 0 && int(s.Partitions) != len(d.Partitions) {
		list = append(list, fmt.Sprintf("the partition count is %d, not %d", len(d.Partitions), s.Partitions))
	}
	if s.Replicas != 0 && s.Replicas != d.Replicas {
		list = append(list, fmt.Sprintf("the replication factor is %d, not %d", d.Replicas, s.Replicas))
	}
	return strings.Join(list, "; ")
}

func settingsOf(d *TopicDescription) map[string]string {
	settings := map[string]string{}
	for _, c := range d.Config {
		settings[c.Key] = c.Value
	}
	return settings
}

var (
	quantity = regexp.MustCompile(`(\d+) *([a-z]*)`)

	durationUnits = map[string]int64{"": 1, "ms": 1, "s": 1e3, "m": 60e3, "h": 3600e3, "d": 86400e3}
	sizeUnits     = map[string]int64{"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40}
)

// normalSetting converts durations to milliseconds and sizes to bytes, because the broker reports
// "60000" as "1m". It also drops the repeated last steps of a backoff, as the broker does.
func normalSetting(key, value string) string {
	value = strings.TrimSpace(value)
	units := durationUnits
	if strings.HasSuffix(key, ".bytes") {
		units = sizeUnits
		value = strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(value), "b"), "i")
	} else if !strings.HasSuffix(key, ".ms") {
		return value
	}
	items := strings.Split(value, ",")
	for i, item := range items {
		sum := int64(0)
		rest := quantity.ReplaceAllStringFunc(strings.TrimSpace(item), func(text string) string {
			parts := quantity.FindStringSubmatch(text)
			n, err := strconv.ParseInt(parts[1], 10, 64)
			if sum += n * units[parts[2]]; err != nil || units[parts[2]] == 0 {
				return text
			}
			return ""
		})
		items[i] = fmt.Sprint(rest, sum)
	}
	for len(items) > 1 && items[len(items)-1] == items[len(items)-2] {
		items = items[:len(items)-1]
	}
	return strings.Join(items, ",")
}
