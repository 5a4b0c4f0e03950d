package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// These are the settings that [Admin.CreateQueue] gives a new queue. A failing job is retried for
// about five hours.
const (
	QueueDefaultAttempts            = "10"
	QueueDefaultBackoff             = "1s,10s,1m,5m,15m,1h"
	QueueDefaultJitterPercent       = "20"
	QueueDefaultDeadLetterRetention = "30d"
	QueueDefaultRetentionUnfinished = "reject-producers"
)

// queueStartPoll is how often CreateQueue checks whether its group has started.
const queueStartPoll = 20 * time.Millisecond

// QueueSpec describes a work queue to create. Only Name is required.
type QueueSpec struct {
	Name       string            // of the topic
	Group      string            // the default is Name
	Partitions uint32            // 0 uses the broker's default
	Replicas   uint16            // 0 uses the broker's default
	Config     map[string]string // topic settings that override the queue's defaults

	// GroupConfig has settings for the group, such as a filter or its own retry policy. They apply before
	// the group starts, and need the manage permission on it. If they name a dead-letter topic that doesn't
	// exist, CreateQueue creates it.
	GroupConfig map[string]string

	// Update applies Config and GroupConfig to a topic and a group that already exist. This needs the manage
	// permission if a setting differs. Other settings stay as they are. A partition count or replication factor
	// that differs is still an error.
	Update bool

	// AllowDataLoss confirms changes that lose or reorder jobs. See [TopicChange.AllowDataLoss].
	AllowDataLoss bool

	// KeepTopic keeps CreateQueue from adding a dead-letter topic to an existing topic. It is for tools that
	// copy a topic's settings, and only need to start a group.
	KeepTopic bool
}

// CreatedQueue describes a queue after [Admin.CreateQueue]. The retry settings are those that apply to
// its group.
type CreatedQueue struct {
	Topic           string
	Partitions      int
	Group           string
	DeadLetterTopic string // empty if there is none
	Attempts        string // queue.max.deliveries
	Backoff         string // queue.backoff.ms
	TopicExisted    bool
	Updated         bool // an existing topic's settings have changed, or it has got a dead-letter topic
}

// CreateQueue creates a topic with retries, the dead-letter topic NAME.dead, and a queue group. An
// application can call it at every startup. An existing topic without a dead-letter topic gets one. If the
// topic or the group differs from the spec, CreateQueue fails with [ErrTopicExists] and changes nothing. Set
// [QueueSpec.Update] to apply the settings instead.
//
// A new queue accepts only the groups that CreateQueue has created on it, so a worker with a mistyped group
// gets an error. To add a group, call CreateQueue again with that group. This needs the manage permission on
// the topic.
func (a *Admin) CreateQueue(ctx context.Context, spec QueueSpec) (CreatedQueue, error) {
	group := cmp.Or(spec.Group, spec.Name)
	g, err := a.DescribeGroup(ctx, group)
	switch {
	case errors.Is(err, ErrInvalidName), errors.Is(err, ErrNotAllowed), // the group could not be started
		err != nil && len(spec.GroupConfig) > 0 && !errors.Is(err, ErrUnknownGroup): // it may exist, with newer settings
		return CreatedQueue{}, err
	case err == nil && g.Kind != GroupQueue && !a.mayBecomeQueue(ctx, &g, &spec):
		return CreatedQueue{}, ErrGroupKindMismatch.Errorf(
			"group %q is a consumer group; choose another name for the queue group", group)
	}
	newGroup := errors.Is(err, ErrUnknownGroup)
	groupChanges, differences, err := a.planGroup(ctx, &spec, group, err == nil)
	if err != nil {
		return CreatedQueue{}, err
	}
	// Describing comes first, so that an existing queue needs no permission to create topics.
	d, err := a.DescribeTopic(ctx, spec.Name)
	existed := err == nil
	if errors.Is(err, ErrUnknownTopic) || existed && newGroup {
		if err := spec.checkListed(group, settingsOf(&d), existed); err != nil {
			return CreatedQueue{}, err
		}
	}
	if errors.Is(err, ErrUnknownTopic) {
		err = a.createQueueTopics(ctx, group, spec.deadLetterTopic(), TopicSpec{Name: spec.Name, Partitions: spec.Partitions,
			Replicas: spec.Replicas, Config: spec.Config})
		if existed = errors.Is(err, ErrTopicExists); err == nil || existed {
			d, err = a.DescribeTopic(ctx, spec.Name)
		}
	}
	if err == nil {
		err = spec.checkMatch(&d, existed, differences)
	}
	changed := spec.topicChanges(&d)
	update := err == nil && existed && len(changed) > 0
	if update {
		err = a.withDeadLetterTopic(ctx, changed[proto.TopicConfigDeadLetterTopic], d.Replicas, func() error {
			_, err := a.AlterTopic(ctx, spec.Name, TopicChange{Set: changed, AllowDataLoss: spec.AllowDataLoss})
			return err
		})
		if err == nil {
			d, err = a.DescribeTopic(ctx, spec.Name)
		}
	}
	if err != nil {
		return CreatedQueue{}, err
	}
	if _, given := spec.Config[proto.TopicConfigQueueGroups]; !given {
		if err := a.listGroup(ctx, group, &d); err != nil {
			return CreatedQueue{}, fmt.Errorf("add queue group %q to topic %s: %w", group, d.Name, err)
		}
	}
	if len(groupChanges) > 0 {
		if err := a.configureGroup(ctx, &spec, group, groupChanges, &d); err != nil {
			return CreatedQueue{}, fmt.Errorf("configure queue group %q: %w", group, err)
		}
	}
	if err := a.startQueueGroup(ctx, group, &d); err != nil {
		return CreatedQueue{}, fmt.Errorf("start queue group %q: %w; create the queue again to finish setting it up",
			group, err)
	}
	own, err := a.groupSettings(ctx, group)
	if err != nil {
		return CreatedQueue{}, fmt.Errorf("read the settings of queue group %q: %w", group, err)
	}
	return CreatedQueue{Topic: d.Name, Partitions: len(d.Partitions), Group: group,
		DeadLetterTopic: effectiveSetting(own, &d, proto.TopicConfigDeadLetterTopic),
		Attempts:        effectiveSetting(own, &d, proto.TopicConfigQueueMaxDeliveries),
		Backoff:         effectiveSetting(own, &d, proto.TopicConfigQueueBackoffMs), TopicExisted: existed, Updated: update}, nil
}

// mayBecomeQueue reports whether a consumer group may exist only because a mirror topic has rejected a waiting consumer.
// The broker then decides when the worker joins. That is too late for a spec that changes settings first.
func (a *Admin) mayBecomeQueue(ctx context.Context, g *GroupDescription, spec *QueueSpec) bool {
	if len(g.Members) > 0 || len(spec.GroupConfig) > 0 || spec.Update {
		return false
	}
	d, err := a.DescribeTopic(ctx, spec.Name)
	return err == nil && settingsOf(&d)[proto.TopicConfigMirror] == "true"
}

// createQueueTopics returns ErrTopicExists if the queue's own topic exists.
func (a *Admin) createQueueTopics(ctx context.Context, group, dead string, spec TopicSpec) error {
	config := map[string]string{proto.TopicConfigQueueMaxDeliveries: QueueDefaultAttempts,
		proto.TopicConfigQueueBackoffMs: QueueDefaultBackoff}
	maps.Copy(config, spec.Config)
	if dead == spec.Name {
		return ErrInvalidConfig.Errorf("topic %s cannot be its own dead-letter topic; choose another name", dead)
	}
	// Validate first, so that a wrong setting leaves no dead-letter topic behind.
	delete(config, proto.TopicConfigDeadLetterTopic)
	spec.Config, spec.ValidateOnly = config, true
	if _, err := a.CreateTopic(ctx, spec); err != nil {
		return err
	}
	for key, value := range map[string]string{
		proto.TopicConfigQueueBackoffJitterPercent: QueueDefaultJitterPercent,
		proto.TopicConfigRetentionUnfinished:       QueueDefaultRetentionUnfinished,
		proto.TopicConfigQueueGroups:               group,
	} {
		if _, given := config[key]; !given {
			config[key] = value
			if _, err := a.CreateTopic(ctx, spec); errors.Is(err, ErrInvalidConfig) {
				delete(config, key) // the cluster's feature level is too low
			}
		}
	}
	createdDead := false
	if dead != "" {
		_, err := a.CreateTopic(ctx, TopicSpec{Name: dead, Partitions: 1,
			Replicas: spec.Replicas,
			Config:   map[string]string{proto.TopicConfigRetentionMs: QueueDefaultDeadLetterRetention}})
		if err != nil && !errors.Is(err, ErrTopicExists) {
			return fmt.Errorf("create the dead-letter topic: %w", err)
		}
		config[proto.TopicConfigDeadLetterTopic], createdDead = dead, err == nil
	}
	spec.ValidateOnly = false
	_, err := a.CreateTopic(ctx, spec)
	if err != nil && createdDead && !errors.Is(err, ErrTopicExists) {
		// The broker refuses this if another topic has started to use the dead-letter topic.
		if _, deleteErr := a.DeleteTopic(ctx, dead); deleteErr != nil {
			return fmt.Errorf("%w; the new dead-letter topic %s could not be deleted: %v", err, dead,
				deleteErr)
		}
	}
	return err
}

// startQueueGroup joins a group, without leasing a job, until every partition of the topic knows
// it. From then on, retention waits for the group's jobs.
func (a *Admin) startQueueGroup(ctx context.Context, group string,
	topic *TopicDescription) error {
	worker, err := a.client.NewQueueConsumer(group, QueueTopics(topic.Name),
		QueueOnDemand())
	if err != nil {
		return err
	}
	for started := 0; started < len(topic.Partitions) && err == nil; {
		time.Sleep(queueStartPoll)
		var partitions []QueuePartition
		partitions, err = a.client.staleAdmin().DescribeQueueIn(ctx, group, topic.Name)
		if errors.Is(err, ErrUnknownGroup) { // it has not joined yet
			err = ctx.Err()
		}
		worker.mu.Lock()
		err = cmp.Or(worker.fatal, err)
		if worker.interruption != nil {
			err = worker.interruption.error
		}
		if i := slices.IndexFunc(worker.reported, func(e *PartitionError) bool { return e.Stopped }); i >= 0 {
			err = worker.reported[i]
		}
		worker.mu.Unlock()
		started = 0
		for _, p := range partitions {
			if p.TopicID == topic.ID {
				started++
			}
		}
	}
	return cmp.Or(err, worker.Close(ctx))
}
