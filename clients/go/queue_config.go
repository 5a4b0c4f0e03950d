package pulsemq

import (
	"context"

	"github.com/pulsemq/pulsemq/proto"
)

// QueueChange says what AlterQueue changes. The keys are order, max.in.flight, max.rate,
// key.max.in.flight, key.max.rate, paused, breaker.failure.percent, breaker.deliveries and
// breaker.pause.ms; QueueConfig tells what each does.
type QueueChange struct {
	Set   map[string]string // settings to change
	Unset []string          // settings that go back to their default

	// ValidateOnly checks everything and changes nothing.
	ValidateOnly bool
}

// QueueConfigEntry is one setting of a queue group.
type QueueConfigEntry struct {
	Key     string
	Value   string
	Changed bool // from the default
	Doc     string
}

// AlterQueue changes the settings of a queue group, all together, while its members run or before
// it has any. The broker keeps and enforces them; they stay when the group is deleted.
func (a *Admin) AlterQueue(ctx context.Context, group string, change QueueChange) error {
	_, err := ask[proto.AlterQueueResponse](ctx, a, &proto.AlterQueueRequest{Group: group,
		Set: topicConfigs(change.Set), Unset: change.Unset, ValidateOnly: change.ValidateOnly,
		TimeoutMs: timeoutMs(ctx)})
	return err
}

// PauseQueue stops the deliveries to a queue group. What its members have they can still settle.
func (a *Admin) PauseQueue(ctx context.Context, group string) error {
	return a.AlterQueue(ctx, group, QueueChange{Set: map[string]string{"paused": "true"}})
}

// ResumeQueue undoes PauseQueue.
func (a *Admin) ResumeQueue(ctx context.Context, group string) error {
	return a.AlterQueue(ctx, group, QueueChange{Unset: []string{"paused"}})
}

// QueueConfig lists every setting of a queue group; a name without any has the defaults.
func (a *Admin) QueueConfig(ctx context.Context, group string) ([]QueueConfigEntry, error) {
	answer, err := ask[proto.DescribeQueueConfigResponse](ctx, a,
		&proto.DescribeQueueConfigRequest{Group: group})
	if err != nil {
		return nil, err
	}
	entries := make([]QueueConfigEntry, len(answer.Configs))
	for i, c := range answer.Configs {
		entries[i] = QueueConfigEntry{c.Key, c.Value, c.Changed, c.Doc}
	}
	return entries, nil
}

// ConfiguredQueues names the groups whose settings differ from the defaults, in ascending order.
func (a *Admin) ConfiguredQueues(ctx context.Context) ([]string, error) {
	answer, err := ask[proto.DescribeQueueConfigResponse](ctx, a,
		&proto.DescribeQueueConfigRequest{})
	if err != nil {
		return nil, err
	}
	return answer.Groups, nil
}
