package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// followTopic is the value of a queue group's setting that doesn't override the topic's.
const followTopic = "@topic"

// groupSettings returns a queue group's settings by name.
func (a *Admin) groupSettings(ctx context.Context, group string) (map[string]string, error) {
	entries, err := a.QueueConfig(ctx, group)
	settings := map[string]string{}
	for _, e := range entries {
		settings[e.Key] = e.Value
	}
	return settings, err
}

// effectiveSetting returns the value that applies to a queue group's jobs in a topic.
func effectiveSetting(group map[string]string, topic *TopicDescription, key string) string {
	own, known := group[key]
	if known && own != followTopic && (key != proto.TopicConfigDeadLetterTopic || own != topic.Name) {
		return own
	}
	return settingsOf(topic)[key]
}

// planGroup validates GroupConfig. It returns the settings to change, and describes those that it leaves
// as they are because the group already exists.
func (a *Admin) planGroup(ctx context.Context, spec *QueueSpec, group string,
	exists bool) (changes map[string]string, differences []string, _ error) {
	if len(spec.GroupConfig) == 0 {
		return nil, nil, nil
	}
	if spec.GroupConfig[proto.TopicConfigDeadLetterTopic] == spec.Name {
		return nil, nil, ErrInvalidConfig.Errorf("topic %s cannot be the dead-letter topic of its own group; choose another name", spec.Name)
	}
	current, err := a.groupSettings(ctx, group)
	if err != nil {
		return nil, nil, err
	}
	changes = (&QueueSpec{Config: spec.GroupConfig}).changedSettings(current)
	if exists && !spec.Update {
		for _, key := range slices.Sorted(maps.Keys(changes)) {
			if have, known := current[key]; known {
				differences = append(differences, fmt.Sprintf("the group's %s is %q, not %q", key, have, changes[key]))
			} else {
				differences = append(differences, fmt.Sprintf("%q is not one of the group's settings", key))
			}
		}
		return nil, differences, nil
	}
	if len(changes) == 0 {
		return nil, nil, nil
	}
	if _, changed := changes["filter"]; changed && spec.GroupConfig["filter.backlog"] != "" {
		// A new filter resets this setting, unless the same request repeats it.
		changes["filter.backlog"] = spec.GroupConfig["filter.backlog"]
	}
	check := QueueChange{Set: maps.Clone(changes), ValidateOnly: true, AllowDataLoss: spec.AllowDataLoss}
	if _, named := changes[proto.TopicConfigDeadLetterTopic]; named {
		check.Set[proto.TopicConfigDeadLetterTopic] = "" // the topic may not exist yet
	}
	return changes, nil, a.AlterQueue(ctx, group, check)
}

// configureGroup changes a group's settings, and creates its dead-letter topic if that is missing.
func (a *Admin) configureGroup(ctx context.Context, spec *QueueSpec, group string, changes map[string]string,
	source *TopicDescription) error {
	return a.withDeadLetterTopic(ctx, changes[proto.TopicConfigDeadLetterTopic], source.Replicas, func() error {
		return a.AlterQueue(ctx, group, QueueChange{Set: changes, AllowDataLoss: spec.AllowDataLoss})
	})
}

// withDeadLetterTopic runs a change that may name a dead-letter topic. It first creates that topic if it is missing,
// and deletes it again if the change fails.
func (a *Admin) withDeadLetterTopic(ctx context.Context, dead string, replicas uint16, change func() error) error {
	created := false
	if dead != "" && dead != followTopic {
		config := map[string]string{proto.TopicConfigRetentionMs: QueueDefaultDeadLetterRetention}
		_, err := a.DescribeTopic(ctx, dead)
		if errors.Is(err, ErrUnknownTopic) {
			_, err = a.CreateTopic(ctx, TopicSpec{Name: dead, Partitions: 1, Replicas: replicas, Config: config})
			created = err == nil
		}
		if err != nil && !errors.Is(err, ErrTopicExists) {
			return fmt.Errorf("create the dead-letter topic: %w", err)
		}
	}
	err := change()
	if err != nil && created {
		// The broker refuses this if the dead-letter topic is in use after all.
		if _, deleteErr := a.DeleteTopic(ctx, dead); deleteErr != nil {
			return fmt.Errorf("%w; the new dead-letter topic %s could not be deleted: %v", err, dead, deleteErr)
		}
	}
	return err
}
