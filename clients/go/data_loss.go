package pulsemq

import (
	"context"
	"errors"

	"github.com/pulsemq/pulsemq/proto"
)

// ErrUnconfirmedDataLoss means that a change was refused because it would lose or reorder messages. The error's text
// has the counts. To make the change anyway, set AllowDataLoss in the [TopicChange] or [QueueChange].
const ErrUnconfirmedDataLoss = proto.CodeUnconfirmedDataLoss

// ErrLossNotCounted means that the broker is older than release 0.10, and can't count the losses of a change.
var ErrLossNotCounted = errors.New("pulsemq: the broker is too old to count the messages that a change would lose")

// TopicChangeLoss returns a sentence that says how many messages and jobs a change would lose or reorder. It returns
// "" if the change needs no AllowDataLoss. It changes nothing, and needs only the see permission.
func (a *Admin) TopicChangeLoss(ctx context.Context, name string, change TopicChange) (string, error) {
	response, err := ask[proto.AlterTopicResponse](ctx, a, &proto.AlterTopicRequest{Name: name,
		Set: topicConfigs(change.Set), Unset: change.Unset, Partitions: change.Partitions,
		ValidateOnly: true, CountOnly: true, TimeoutMs: timeoutMs(ctx)})
	if err != nil {
		return "", err
	}
	return countedLoss(response.Counted, response.DataLoss)
}

// QueueChangeLoss is like [Admin.TopicChangeLoss], for a change of a queue group.
func (a *Admin) QueueChangeLoss(ctx context.Context, group string, change QueueChange) (string, error) {
	response, err := ask[proto.AlterQueueResponse](ctx, a, &proto.AlterQueueRequest{Group: group,
		Set: topicConfigs(change.Set), Unset: change.Unset, ValidateOnly: true, CountOnly: true, TimeoutMs: timeoutMs(ctx)})
	if err != nil {
		return "", err
	}
	return countedLoss(response.Counted, response.DataLoss)
}

func countedLoss(counted bool, loss string) (string, error) {
	if !counted {
		return "", ErrLossNotCounted
	}
	return loss, nil
}
