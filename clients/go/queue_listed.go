package pulsemq

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// rejectsGroup reports whether a topic's queue.groups setting keeps a group from starting.
func rejectsGroup(settings map[string]string, group string) bool {
	list := settings[proto.TopicConfigQueueGroups]
	listed := slices.ContainsFunc(strings.Split(list, ","), func(name string) bool { return strings.TrimSpace(name) == group })
	return !listed && list != "" && settings[proto.TopicConfigMirror] != "true"
}

// checkListed returns an error if the spec has its own queue.groups setting, and the group could not start. The
// broker can report that only after the topics have been created or changed.
func (spec *QueueSpec) checkListed(group string, settings map[string]string, topicExists bool) error {
	list, given := spec.Config[proto.TopicConfigQueueGroups]
	if !topicExists || spec.Update {
		settings[proto.TopicConfigQueueGroups] = list
	}
	if !given || !rejectsGroup(settings, group) {
		return nil
	}
	return ErrInvalidRequest.Errorf("queue group %q is not in the queue.groups setting of topic %s: correct the group's name, or add it to that setting",
		group, spec.Name)
}

// listGroup adds a group to a topic's queue.groups setting, unless the group can start without that or has
// already started.
func (a *Admin) listGroup(ctx context.Context, group string, topic *TopicDescription) error {
	if !rejectsGroup(settingsOf(topic), group) {
		return nil
	}
	partitions, err := a.client.staleAdmin().DescribeQueueIn(ctx, group, topic.Name)
	if err != nil && !errors.Is(err, ErrUnknownGroup) {
		return err
	}
	if slices.ContainsFunc(partitions, func(p QueuePartition) bool { return p.TopicID == topic.ID }) {
		return nil
	}
	for {
		if err := a.appendGroup(ctx, group, topic.Name); !errors.Is(err, proto.CodeStaleEpoch) {
			return err
		}
	}
}

// appendGroup reads queue.groups and writes it back with one more group. It fails with STALE_EPOCH if another
// client has changed the topic in between, so that no client's group gets lost.
func (a *Admin) appendGroup(ctx context.Context, group, topic string) error {
	metadata, err := ask[proto.MetadataResponse](ctx, a, &proto.MetadataRequest{Selection: proto.TopicSelectionNames})
	if err != nil {
		return err
	}
	d, err := a.DescribeTopic(ctx, topic)
	settings := settingsOf(&d)
	if err != nil || !rejectsGroup(settings, group) {
		return err
	}
	list := proto.TopicConfig{Key: proto.TopicConfigQueueGroups, Value: settings[proto.TopicConfigQueueGroups] + "," + group}
	_, err = ask[proto.AlterTopicResponse](ctx, a, &proto.AlterTopicRequest{Name: topic, Set: []proto.TopicConfig{list},
		TimeoutMs: timeoutMs(ctx), MetadataEpoch: metadata.MetadataEpoch})
	return err
}
