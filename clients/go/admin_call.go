package pulsemq

import (
	"context"
	"errors"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

type responseMessage[R any] interface {
	*R
	proto.Message
}

// exchange runs a call that sends one message, and returns the response.
func exchange[R any, P responseMessage[R]](ctx context.Context, c *Client, k call, m proto.Message) (response *R, err error) {
	err = c.do(ctx, k, func(live *conn.Conn, _ *cluster.Topic) (err error) {
		response, err = conn.Call[R, P](ctx, live, m)
		return err
	})
	return response, err
}

// ask calls any broker. It retries as long as that is safe, so that the caller doesn't notice a
// broker that has died or restarted since the last call.
func ask[R any, P responseMessage[R]](ctx context.Context, a *Admin, m proto.Message) (response *R, err error) {
	c := a.client
	k := call{to: anyBroker(), within: c.config.requestTimeout, idempotent: readOnly(m)}
	err = c.do(ctx, k, func(live *conn.Conn, _ *cluster.Topic) (err error) {
		if response, err = conn.Call[R, P](ctx, live, m); err != nil {
			return err
		}
		if isConfirmed(m) {
			c.confirmed.Store(live)
		}
		if m, ok := any(response).(*proto.MetadataResponse); ok { // the client doesn't use the listed topics
			c.cluster.Learn(&proto.MetadataResponse{MetadataEpoch: m.MetadataEpoch, ClusterID: m.ClusterID, Brokers: m.Brokers})
		}
		return nil
	})
	return response, err
}

// askNode calls one broker. If the connection ends, it retries once, provided that this is safe.
func askNode[R any, P responseMessage[R]](ctx context.Context, a *Admin, node uint32, m proto.Message) (*R, error) {
	return exchange[R, P](ctx, a.client, call{to: brokerWithID(node), within: forever, idempotent: readOnly(m)}, m)
}

// askPartition sends an idempotent request to a partition's leader, and retries if the leader changes.
func askPartition[R any, P responseMessage[R]](ctx context.Context, a *Admin, topic string, partition uint32,
	build func(*cluster.Topic) proto.Message) (response *R, err error) {
	err = a.withLeader(ctx, topic, partition, func(live *conn.Conn, t *cluster.Topic) (err error) {
		response, err = conn.Call[R, P](ctx, live, build(t))
		return err
	})
	return response, err
}

// withLeader makes an idempotent call to a partition's leader, and retries if the leader changes.
// Like ask, it waits until ctx ends if no broker is reachable.
func (a *Admin) withLeader(ctx context.Context, topic string, partition uint32, send attempt) error {
	k := a.client.usualCall(leaderOf(partKey{topic, partition}))
	k.awaitsRestart = true
	return a.client.do(ctx, k, send)
}

// askAbout makes one attempt of a request with an item for each of some partitions that share a leader. The
// response has as many items, and the caller must check their errors.
func askAbout[R any, P responseMessage[R]](ctx context.Context, c *Client, leader target, keys []partKey,
	m proto.Message) (response *R, err error) {
	err = c.do(ctx, call{to: leader, idempotent: true}, func(live *conn.Conn, _ *cluster.Topic) (err error) {
		if response, err = conn.Call[R, P](ctx, live, m); err != nil {
			return err
		}
		errs := itemErrors(P(response))
		if len(errs) != len(keys) {
			return ErrInternal.Errorf("the broker returned %d results for %d partitions", len(errs), len(keys))
		}
		failed := map[partKey]error{}
		for i, err := range errs {
			if err != nil {
				failed[keys[i]] = err
			}
		}
		return joinPartitions(failed)
	})
	if _, inItems := errors.AsType[*partitionErrors](err); inItems {
		err = nil
	}
	return response, err
}

// itemErrors returns the error of each item in a response.
func itemErrors(response proto.Message) (errs []error) {
	switch m := response.(type) {
	case *proto.ListOffsetsResponse:
		for i := range m.Items {
			errs = append(errs, m.Items[i].Error.Err())
		}
	case *proto.FetchOffsetsResponse:
		for i := range m.Items {
			errs = append(errs, m.Items[i].Error.Err())
		}
	case *proto.CommitOffsetResponse:
		for i := range m.Items {
			errs = append(errs, m.Items[i].Error.Err())
		}
	}
	return errs
}

// isConfirmed reports whether a broker serves a request only after the controller has confirmed its metadata.
func isConfirmed(request proto.Message) bool {
	switch m := request.(type) {
	case *proto.MetadataRequest:
		return m.Complete
	case *proto.DescribeAccessRequest:
		return !m.CallerOnly
	case *proto.DescribeQueueConfigRequest:
		return m.Group == ""
	}
	return false
}

// readOnly reports whether a request changes nothing, so that it can be repeated.
func readOnly(request proto.Message) bool {
	switch m := request.(type) {
	case *proto.CreateTopicRequest:
		return m.ValidateOnly
	case *proto.AlterTopicRequest:
		return m.ValidateOnly
	case *proto.AlterQueueRequest:
		return m.ValidateOnly
	case *proto.AlterClusterRequest:
		return m.ValidateOnly
	case *proto.ApplyChangesRequest:
		return m.ValidateOnly
	}
	switch request.Command() {
	case proto.CommandMetadata, proto.CommandDescribeTopic, proto.CommandVerifyTopic,
		proto.CommandDescribeAccess, proto.CommandDescribeQueue, proto.CommandDescribeQueueConfig,
		proto.CommandListGroups, proto.CommandFetchOffsets, proto.CommandDescribeBroker:
		return true
	}
	return false
}
