package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// groupTarget is a queue group's dead.letter.topic setting.
type groupTarget struct {
	own  bool // false if the group follows its topics
	name string
}

// targetOf reads a group's dead.letter.topic. A group that the caller may not see seems to follow its topics.
func targetOf(ctx context.Context, a *pulsemq.Admin, group string) (groupTarget, error) {
	entries, err := a.QueueConfig(ctx, group)
	if errors.Is(err, pulsemq.ErrNotAllowed) || errors.Is(err, pulsemq.ErrInvalidName) {
		return groupTarget{}, nil
	}
	for _, e := range entries {
		if e.Key == proto.TopicConfigDeadLetterTopic && e.Changed {
			return groupTarget{own: true, name: e.Value}, nil
		}
	}
	return groupTarget{}, err
}

// AlterQueue changes a queue group's settings. It rejects the group's only topic as its dead-letter topic,
// because the setting doesn't apply to jobs that fail there. The broker can't check that.
func AlterQueue(ctx context.Context, a *pulsemq.Admin, group string, change pulsemq.QueueChange) error {
	target := change.Set[proto.TopicConfigDeadLetterTopic]
	if target != "" && target != core.FollowTopic && consumesOnly(ctx, a, group, target) {
		return pulsemq.ErrInvalidConfig.Errorf(
			"topic %s cannot be the dead-letter topic of group %q, which consumes no other topic; create a separate topic for its failed jobs, or first start the group on its other topics",
			target, group)
	}
	return a.AlterQueue(ctx, group, change)
}

// consumesOnly reports whether a queue group is known to consume the given topic and no other.
func consumesOnly(ctx context.Context, a *pulsemq.Admin, group, topic string) bool {
	partial := a.Partial() // a node that is down must not block a change
	partitions, err := partial.DescribeQueue(ctx, group)
	return err == nil && partial.Missing() == nil && len(partitions) > 0 &&
		!slices.ContainsFunc(partitions, func(p pulsemq.QueuePartition) bool { return p.Topic != topic })
}

// addGroupTargets adds the queue groups' own dead-letter topics to found, with the groups' topics as their
// sources. It leaves out those that visible doesn't have.
func addGroupTargets(ctx context.Context, a *pulsemq.Admin, found map[string]*DeadLetterTopic,
	visible map[string][]pulsemq.PartitionDescription) error {
	groups, err := a.ConfiguredQueues(ctx)
	if err != nil {
		return err
	}
	targets, errs := InParallel(groups, func(group string) (DeadLetterTopic, error) {
		target, err := targetOf(ctx, a, group)
		if visible[target.name] == nil {
			return DeadLetterTopic{}, err
		}
		// The sources are extras. A node that is down must not hide the dead-letter topic.
		ctx, cancel := context.WithTimeout(ctx, readersTime)
		defer cancel()
		partitions, _ := a.Partial().DescribeQueue(ctx, group)
		d := DeadLetterTopic{Topic: target.name}
		for _, p := range partitions {
			d.Sources = append(d.Sources, p.Topic)
		}
		return d, nil
	})
	for i, target := range targets {
		if errs[i] != nil {
			return fmt.Errorf("settings of group %q: %w", groups[i], errs[i])
		}
		if target.Topic == "" {
			continue
		}
		d := cmp.Or(found[target.Topic], &DeadLetterTopic{Topic: target.Topic, Sources: []string{}})
		found[d.Topic] = d
		for _, source := range target.Sources {
			if source != d.Topic && !slices.Contains(d.Sources, source) {
				d.Sources = append(d.Sources, source)
			}
		}
	}
	return nil
}
