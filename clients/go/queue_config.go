package pulsemq

import (
	"context"

	"github.com/pulsemq/pulsemq/proto"
)

// QueueChange lists the changes for [Admin.AlterQueue]. The settings are order, max.in.flight,
// max.rate, key.max.in.flight, key.max.rate, paused, breaker.failure.percent, breaker.deliveries,
// breaker.pause.ms, filter and filter.backlog. A group can also override its topics' queue.max.deliveries,
// queue.backoff.ms, queue.backoff.jitter.percent and dead.letter.topic.
// [Admin.QueueConfig] returns a description of each.
type QueueChange struct {
	Set   map[string]string // settings to change
	Unset []string          // settings to reset to their defaults

	// AllowDataLoss confirms a change that skips, fails or reorders jobs, such as another filter for a group that has
	// started. Without it, such a change fails with [ErrUnconfirmedDataLoss].
	AllowDataLoss bool

	// ValidateOnly checks the change without applying it.
	ValidateOnly bool
}

// QueueConfigEntry is one setting of a queue group.
type QueueConfigEntry struct {
	Key     string
	Value   string
	Changed bool // true if the value differs from the default
	Doc     string
}

// AlterQueue changes a queue group's settings atomically. It works while workers are running and
// before the group exists. The broker stores and enforces the settings, and keeps them when the
// group is deleted.
func (a *Admin) AlterQueue(ctx context.Context, group string, change QueueChange) error {
	request := &proto.AlterQueueRequest{Group: group,
		Set: topicConfigs(change.Set), Unset: change.Unset, ValidateOnly: change.ValidateOnly,
		AllowDataLoss: change.AllowDataLoss, TimeoutMs: timeoutMs(ctx)}
	_, err := askGuarded[proto.AlterQueueResponse](ctx, a, request, &request.MetadataEpoch)
	return err
}

// PauseQueue stops deliveries to a queue group. Workers can still ack or nack the jobs that they
// hold.
func (a *Admin) PauseQueue(ctx context.Context, group string) error {
	return a.AlterQueue(ctx, group, QueueChange{Set: map[string]string{"paused": "true"}})
}

// ResumeQueue resumes a paused queue group.
func (a *Admin) ResumeQueue(ctx context.Context, group string) error {
	return a.AlterQueue(ctx, group, QueueChange{Unset: []string{"paused"}})
}

// QueueConfig lists every setting of a queue group. For a group that was never configured, it
// returns the defaults.
func (a *Admin) QueueConfig(ctx context.Context, group string) ([]QueueConfigEntry, error) {
	response, err := ask[proto.DescribeQueueConfigResponse](ctx, a,
		&proto.DescribeQueueConfigRequest{Group: group})
	if err != nil {
		return nil, err
	}
	entries := make([]QueueConfigEntry, len(response.Configs))
	for i, c := range response.Configs {
		entries[i] = QueueConfigEntry{c.Key, c.Value, c.Changed, c.Doc}
	}
	return entries, nil
}

// ConfiguredQueues returns the sorted names of the groups whose settings differ from the defaults.
func (a *Admin) ConfiguredQueues(ctx context.Context) ([]string, error) {
	response, err := ask[proto.DescribeQueueConfigResponse](ctx, a,
		&proto.DescribeQueueConfigRequest{})
	if err != nil {
		return nil, err
	}
	return response.Groups, nil
}
