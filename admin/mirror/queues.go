package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	keyPaused        = "paused"
	keyFilter        = "filter"
	keyFilterBacklog = "filter.backlog"
)

// readShareOffsets sets the commits of one of Kafka's share groups to its start offsets in the given
// topics, or in all if there are none.
func (s *Source) readShareOffsets(ctx context.Context, g *sourceGroup, topics []kmsg.OffsetFetchRequestGroupTopic) error {
	requested := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: g.name}
	for _, t := range topics {
		requested.Topics = append(requested.Topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	response, err := (&kmsg.DescribeShareGroupOffsetsRequest{
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{requested}}).RequestWith(ctx, s.client)
	if err != nil {
		if ctx.Err() == nil && !s.hasRequest(ctx, kmsg.DescribeShareGroupOffsets) {
			return nil
		}
		return err
	}
	for _, group := range response.Groups {
		if group.ErrorCode != kerr.GroupIDNotFound.Code { // otherwise it was just deleted
			err = kerr.ErrorForCode(group.ErrorCode)
		}
		for _, t := range group.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					err = kerr.ErrorForCode(p.ErrorCode)
				} else if p.StartOffset >= 0 {
					g.commits[partitionKey{t.Topic, p.Partition}], g.share = commit{offset: p.StartOffset}, true
				}
			}
		}
	}
	return err
}

// queueSettings returns a queue group's effective settings.
func (s *Source) queueSettings(ctx context.Context, group string) (map[string]string, error) {
	return s.describeConfigs(ctx, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: group, ConfigNames: core.QueueGroupKeyNames()})
}

// copyQueueSettings gives a queue group the settings that it has at the source.
func (m *Mirror) copyQueueSettings(ctx context.Context, group string, commits map[partitionKey]commit, confirm confirmer) error {
	ctx, cancel := m.request(ctx)
	defer cancel()
	source, err := m.source.queueSettings(ctx, group)
	if err != nil {
		return fmt.Errorf("cannot read its settings at the source: %w", err)
	}
	m.noteDeadLetterTopic(source[keyDeadLetter])
	if !m.readsDemotedTopic(commits) { // other cutovers use a pause to stop the source's workers
		delete(source, keyPaused)
	}
	if m.mode == modePromote && source[keyPaused] == "true" {
		m.warn("a queue group is paused at the source, so it stays paused here",
			fmt.Errorf("to run its jobs, run pulsectl queue resume %s", core.Quote(group)), "group", group)
	}
	stored, err := m.admin.QueueConfig(ctx, group)
	if err != nil {
		return fmt.Errorf("cannot copy its settings: %w", err)
	}
	changes := changedQueueSettings(source, stored)
	if len(changes) == 0 || !m.mayChange(ctx, group, commits, confirm) {
		return nil
	}
	if _, changed := changes[keyFilter]; changed && source[keyFilterBacklog] == "drop" {
		changes[keyFilterBacklog] = "drop" // a new filter resets this setting, unless the same request repeats it
	}
	if m.mode == modePromote {
		if m.skipMissingDeadLetterTopic(ctx, group, changes); len(changes) == 0 {
			return nil
		}
	}
	if err = m.alterQueue(ctx, group, changes); lasting(err) {
		// One rejected setting must not hold back the others.
		err = nil
		for _, key := range slices.Sorted(maps.Keys(changes)) {
			if rejected := m.alterQueue(ctx, group, map[string]string{key: changes[key]}); rejected != nil {
				err = errors.Join(err, fmt.Errorf("%s=%s: %w", key, changes[key], rejected))
			}
		}
	}
	if err != nil {
		return fmt.Errorf("cannot copy its settings: %w", err)
	}
	return nil
}

// readsDemotedTopic reports whether one of a group's topics has been demoted at the source.
func (m *Mirror) readsDemotedTopic(commits map[partitionKey]commit) bool {
	for key := range commits {
		if m.roleOf(key.topic).demoted {
			return true
		}
	}
	return false
}

// skipMissingDeadLetterTopic removes a dead-letter topic that the destination doesn't have from a group's
// changes, so that it doesn't stop a promotion.
func (m *Mirror) skipMissingDeadLetterTopic(ctx context.Context, group string, changes map[string]string) {
	target := changes[keyDeadLetter]
	if target == "" || target == core.FollowTopic {
		return
	}
	if _, err := m.admin.DescribeTopic(ctx, target); errors.Is(err, pulsemq.ErrUnknownTopic) {
		delete(changes, keyDeadLetter)
		m.warn("promoting a group without its own dead-letter topic", fmt.Errorf(
			"the destination has no topic %s; create it, and then run pulsectl queue alter %s --config %s=%[1]s",
			target, core.Quote(group), keyDeadLetter), "group", group)
	}
}

// changedQueueSettings returns the source's settings that differ from the stored ones. A setting that an
// older destination doesn't know counts as having its default there, so that any other value is reported.
func changedQueueSettings(source map[string]string, stored []pulsemq.QueueConfigEntry) map[string]string {
	changes := map[string]string{}
	for _, key := range core.QueueGroupKeys() {
		current := key.Value(core.QueueGroupDefaults())
		if at := slices.IndexFunc(stored, func(e pulsemq.QueueConfigEntry) bool { return e.Key == key.Name }); at >= 0 {
			current = stored[at].Value
		}
		if value, known := source[key.Name]; known && value != current {
			changes[key.Name] = value
		}
	}
	return changes
}

// alterQueue changes a group's settings at the destination, where its dead-letter topic may be a mirror.
func (m *Mirror) alterQueue(ctx context.Context, group string, set map[string]string) error {
	if set[keyDeadLetter] != "" {
		set = maps.Clone(set)
		set[proto.TopicConfigMirror] = "true"
	}
	return m.admin.AlterQueue(ctx, group, pulsemq.QueueChange{Set: set, AllowDataLoss: true}) // confirmed at the source
}

// mayChange reports whether a group is idle at the destination, and its topics are still mirrors.
// If not, copyGroup reports the reason.
func (m *Mirror) mayChange(ctx context.Context, group string, commits map[partitionKey]commit, confirm confirmer) bool {
	d, err := m.admin.DescribeGroup(ctx, group)
	for key := range commits {
		if _, err := confirm(key.topic); err != nil || !m.isIdle(&d, key.topic) {
			return false
		}
	}
	return err == nil || errors.Is(err, pulsemq.ErrUnknownGroup)
}
