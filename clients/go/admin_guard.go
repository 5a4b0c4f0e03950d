package pulsemq

import (
	"context"
	"errors"

	"github.com/pulsemq/pulsemq/proto"
)

// askGuarded sends a change with the current metadata epoch in *epoch, a field of the request. If
// the request is delayed until after a later change, the cluster rejects it. While the caller is
// still waiting, the change is still wanted, so askGuarded then sends it again.
func askGuarded[R any, P responseMessage[R]](ctx context.Context, a *Admin, request proto.Message,
	epoch *uint64) (*R, error) {
	metadata, err := ask[proto.MetadataResponse](ctx, a,
		&proto.MetadataRequest{Selection: proto.TopicSelectionNames})
	if err != nil {
		return nil, err
	}
	for *epoch = metadata.MetadataEpoch; ; {
		response, err := ask[R, P](ctx, a, request)
		rejection, ok := errors.AsType[*proto.Error](err)
		if !ok || rejection.Code != proto.CodeStaleEpoch || rejection.Limit <= *epoch {
			return response, err
		}
		*epoch = rejection.Limit
	}
}
