package pulsemq

import (
	"context"

	"github.com/pulsemq/pulsemq/proto"
)

// ChangeItem is one change of a topic, a queue group or a principal.
type ChangeItem = proto.ChangeItem

// ChangeProblem is a reason why [Changes] can't be made. Its Item is an index, or -1 for the result as a whole.
type ChangeProblem = proto.ChangeProblem

// Changes are made together or not at all.
type Changes struct {
	Items []ChangeItem
	// MetadataEpoch is the epoch from before you read the state on which the items are based. To get it, validate
	// Changes without items. 0 uses the current epoch, or skips the check in a dry run.
	MetadataEpoch uint64
	ValidateOnly  bool
}

// ChangesResult is the broker's verdict on [Changes].
type ChangesResult struct {
	// Problems are all the reasons why the changes can't be made. If there are any, nothing was changed.
	Problems []ChangeProblem
	// MetadataEpoch is the broker's epoch after the request.
	MetadataEpoch uint64
}

// ApplyChanges changes topics, queue groups and access in one atomic step. It needs feature level 15.
//
// If the broker rejects any items, the result lists them all, and the error is that of the first. With ValidateOnly,
// rejected items cause no error. [ErrStaleEpoch] means that another client has changed one of the subjects since
// MetadataEpoch, so read the state again before you retry.
func (a *Admin) ApplyChanges(ctx context.Context, c Changes) (ChangesResult, error) {
	request := &proto.ApplyChangesRequest{Items: c.Items, MetadataEpoch: c.MetadataEpoch,
		ValidateOnly: c.ValidateOnly, TimeoutMs: timeoutMs(ctx)}
	if size := request.Size(); size > proto.ChangesBytesMax {
		return ChangesResult{}, proto.ChangesTooLarge(size)
	}
	response, err := ask[proto.ApplyChangesResponse](ctx, a, request)
	if err != nil {
		return ChangesResult{}, err
	}
	result := ChangesResult{Problems: response.Problems, MetadataEpoch: response.MetadataEpoch}
	if c.ValidateOnly {
		return result, nil
	}
	if len(result.Problems) > 0 {
		return result, &result.Problems[0].Error
	}
	// The changes have succeeded even if a refresh fails. A caller that misses new partitions refreshes again.
	bound, cancel := context.WithTimeout(ctx, a.client.config.dialTimeout)
	defer cancel()
	for _, item := range c.Items {
		if item.Op == proto.ChangeOpAlterTopic && item.Partitions > 0 {
			_ = a.client.cluster.Expect(bound, item.Name, item.Partitions)
		}
	}
	return result, nil
}
