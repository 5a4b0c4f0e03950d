package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The settings of a new queue. A failing job is retried for about five hours.
const (
	QueueAttempts            = "10"
	QueueBackoff             = "1s,10s,1m,5m,15m,1h"
	QueueJitterPercent       = "20"
	QueueDeadLetterRetention = "30d"
)

// queuePollTime is how often CreateQueue checks whether its group has started.
const queuePollTime = 20 * time.Millisecond

// CreatedQueue describes a queue after CreateQueue.
type CreatedQueue struct {
	Topic           string `json:"topic"`
	Partitions      int    `json:"partitions"`
	Group           string `json:"group"`
	DeadLetterTopic string `json:"dead_letter_topic"`
	Attempts        string `json:"attempts"`
	Backoff         string `json:"backoff"`
	TopicExisted    bool   `json:"topic_existed"` // its settings were left as they were
}

// CreateQueue creates a topic, its dead-letter topic and a queue group. It leaves existing topics
// unchanged, so it can be repeated after a failure or for a second group.
func CreateQueue(ctx context.Context, c *pulsemq.Client, spec pulsemq.TopicSpec,
	group string) (*CreatedQueue, error) {
	if problem := core.GroupNameProblem(group); problem != "" {
		return nil, Inputf("%s", problem)
	}
	a := c.Admin()
	if g, err := a.DescribeGroup(ctx, group); err == nil && g.Kind != pulsemq.GroupQueue {
		return nil, pulsemq.ErrGroupKindMismatch.Errorf(
			"group %q is a consumer group; choose another name for the queue group", group)
	}
	err := createQueueTopics(ctx, a, spec)
	existed := errors.Is(err, pulsemq.ErrTopicExists)
	if err != nil && !existed {
		return nil, err
	}
	d, err := a.DescribeTopic(ctx, spec.Name)
	if err != nil {
		return nil, err
	}
	if err := startQueueGroup(ctx, c, group, &d); err != nil {
		return nil, fmt.Errorf("start queue group %q: %w; repeat the command to finish", group, err)
	}
	return &CreatedQueue{Topic: d.Name, Partitions: len(d.Partitions), Group: group,
		DeadLetterTopic: settingOf(&d, proto.TopicConfigDeadLetterTopic),
		Attempts:        settingOf(&d, proto.TopicConfigQueueMaxDeliveries),
		Backoff:         settingOf(&d, proto.TopicConfigQueueBackoffMs), TopicExisted: existed}, nil
}

// createQueueTopics returns ErrTopicExists if the queue's own topic exists.
func createQueueTopics(ctx context.Context, a *pulsemq.Admin, spec pulsemq.TopicSpec) error {
	config := map[string]string{proto.TopicConfigQueueMaxDeliveries: QueueAttempts,
		proto.TopicConfigQueueBackoffMs: QueueBackoff}
	maps.Copy(config, spec.Config)
	dead, given := config[proto.TopicConfigDeadLetterTopic]
	if !given {
		dead = spec.Name + ".dead"
	}
	if dead == spec.Name {
		return Inputf("topic %s cannot be its own dead-letter topic; choose another name", dead)
	}
	// Validate first, so that a wrong setting leaves no dead-letter topic behind.
	delete(config, proto.TopicConfigDeadLetterTopic)
	spec.Config, spec.ValidateOnly = config, true
	if _, err := a.CreateTopic(ctx, spec); err != nil {
		return err
	}
	const jitter = proto.TopicConfigQueueBackoffJitterPercent
	if config[jitter] == "" {
		config[jitter] = QueueJitterPercent
		if _, err := a.CreateTopic(ctx, spec); errors.Is(err, pulsemq.ErrInvalidConfig) {
			delete(config, jitter) // the cluster's feature level is too low
		}
	}
	if dead != "" {
		_, err := a.CreateTopic(ctx, pulsemq.TopicSpec{Name: dead, Partitions: 1,
			Replicas: spec.Replicas,
			Config:   map[string]string{proto.TopicConfigRetentionMs: QueueDeadLetterRetention}})
		if err != nil && !errors.Is(err, pulsemq.ErrTopicExists) {
			return fmt.Errorf("create the dead-letter topic: %w", err)
		}
		config[proto.TopicConfigDeadLetterTopic] = dead
	}
	spec.ValidateOnly = false
	_, err := a.CreateTopic(ctx, spec)
	return err
}

// startQueueGroup joins a group, without leasing a job, until every partition of the topic knows
// it. From then on, retention waits for the group's jobs.
func startQueueGroup(ctx context.Context, c *pulsemq.Client, group string,
	topic *pulsemq.TopicDescription) error {
	worker, err := c.NewQueueConsumer(group, pulsemq.QueueTopics(topic.Name),
		pulsemq.QueueOnDemand())
	if err != nil {
		return err
	}
	for started := 0; started < len(topic.Partitions) && err == nil; {
		time.Sleep(queuePollTime)
		var partitions []pulsemq.QueuePartition
		partitions, err = c.Admin().DescribeQueue(ctx, group)
		if errors.Is(err, pulsemq.ErrUnknownGroup) { // it has not joined yet
			err = ctx.Err()
		}
		started = 0
		for _, p := range partitions {
			if p.TopicID == topic.ID {
				started++
			}
		}
	}
	return cmp.Or(err, worker.Close(ctx))
}
