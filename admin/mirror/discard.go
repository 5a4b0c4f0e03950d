package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// A log can't be cut back, so a topic with messages that its new source lacks is replaced by an empty one.

// checkDiscard fails if a topic that stays writable would lose its dead-letter topic.
func checkDiscard(all []*pulsemq.TopicDescription, names []string) error {
	for _, d := range all {
		target := setting(d, keyDeadLetter).Value
		if slices.Contains(names, target) && !slices.Contains(names, d.Name) && stateOf(d) != StateMirroring {
			return fmt.Errorf("topic %s is the dead-letter topic of %s, which is not demoted; demote that topic first. Nothing was changed",
				core.Quote(target), core.Quote(d.Name))
		}
	}
	return nil
}

func (m *Mirror) discardAll(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := m.discard(ctx, name); err != nil {
			return fmt.Errorf("cannot discard the messages of topic %s: %w", core.Quote(name), err)
		}
	}
	return nil
}

// discard replaces a mirror with an empty one that has the same settings. The broker deletes no dead-letter topic
// that is in use, so its users are without one in the meantime.
func (m *Mirror) discard(ctx context.Context, name string) error {
	topics, groups, err := m.deadLetterUsers(ctx, name)
	if err != nil {
		return err
	}
	setTarget := func(target string) (err error) {
		ctx, cancel := m.request(context.WithoutCancel(ctx))
		defer cancel()
		set := map[string]string{keyDeadLetter: target}
		for _, topic := range topics {
			_, failure := m.admin.AlterTopic(ctx, topic, pulsemq.TopicChange{Set: set})
			err = errors.Join(err, failure)
		}
		for _, group := range groups {
			err = errors.Join(err, m.alterQueue(ctx, group, set))
		}
		return err
	}
	if err = setTarget(""); err == nil {
		err = m.recreate(context.WithoutCancel(ctx), name) // an interruption would lose the settings
	}
	return errors.Join(err, setTarget(name))
}

// deadLetterUsers returns the topics and the queue groups whose dead-letter topic has a name.
func (m *Mirror) deadLetterUsers(ctx context.Context, name string) (topics, groups []string, _ error) {
	all, err := m.describeTopics(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, d := range all {
		if setting(d, keyDeadLetter).Value == name {
			topics = append(topics, d.Name)
		}
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	configured, err := m.admin.ConfiguredQueues(ctx)
	for _, group := range configured {
		entries, err := m.admin.QueueConfig(ctx, group)
		if err != nil {
			return nil, nil, err
		}
		if slices.ContainsFunc(entries, func(e pulsemq.QueueConfigEntry) bool { return e.Key == keyDeadLetter && e.Value == name }) {
			groups = append(groups, group)
		}
	}
	return topics, groups, err
}

func (m *Mirror) recreate(ctx context.Context, name string) error {
	ctx, cancel := m.request(ctx)
	defer cancel()
	d, err := m.admin.DescribeTopic(ctx, name)
	if err != nil {
		return err
	}
	config := map[string]string{keyMirror: "true", keyAges: core.SourceAgesPending}
	for _, c := range d.Config {
		isChoice := slices.Contains([]string{keyKeepHistory, keyOwnSettings, keyLagMax, keyHeld, keyHeldSelection}, c.Key)
		if c.Source == pulsemq.ConfigSourceTopic && (!core.IsMirrorSetting(c.Key) || isChoice) {
			config[c.Key] = c.Value
		}
	}
	if err := m.admin.DeleteTopicID(ctx, d.ID); err != nil {
		return err
	}
	_, err = m.admin.CreateTopic(ctx, pulsemq.TopicSpec{Name: name, Partitions: uint32(len(d.Partitions)), Replicas: d.Replicas, Config: config})
	if errors.Is(err, pulsemq.ErrTopicExists) { // a running mirror was first
		_, err = m.admin.AlterTopic(ctx, name, pulsemq.TopicChange{Set: config, AllowDataLoss: true})
	}
	if err != nil {
		return fmt.Errorf("it was deleted, but could not be created again with its settings %v: %w", config, err)
	}
	return nil
}
