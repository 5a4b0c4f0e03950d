package pulsemq

import (
	"context"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

type responseMessage[R any] interface {
	*R
	proto.Message
}

// ask calls any broker. It retries as long as that is safe, so that the caller doesn't notice a
// broker that has died or restarted since the last call.
func ask[R any, P responseMessage[R]](ctx context.Context, a *Admin, request proto.Message) (*R,
	error) {
	var rejection error
	explain := func(err error) error {
		if rejection != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			return fmt.Errorf("%w: %w", rejection, err)
		}
		return err
	}
	for r := (failover{client: a.client}); ; {
		live, err := a.connection(ctx)
		if err != nil {
			return nil, explain(err)
		}
		response, resend, err := askOnce[R, P](ctx, live, request)
		if err == nil && isConfirmed(request) {
			a.client.confirmed.Store(live)
		} else if err != nil && leaderless(err) {
			a.client.confirmed.CompareAndSwap(live, nil)
		}
		if m, ok := any(response).(*proto.MetadataResponse); ok && err == nil {
			a.learnBrokers(m)
		}
		rejected := errors.Is(err, ErrShuttingDown) && !errors.Is(err, ErrDisconnected)
		if rejected {
			rejection = err
		}
		if rejected && !a.client.cluster.Several() {
			a.discoverBrokers(ctx)
		}
		if !resend && !rejected || !r.again(ctx, a.client.respondedBy(live.Hello.NodeID, err)) {
			return response, explain(err)
		}
	}
}

// connection returns a connection to any broker. It prefers the one that served the last confirmed listing, because
// another broker may be cut off, and would then describe the listed objects from old metadata.
func (a *Admin) connection(ctx context.Context) (*conn.Conn, error) {
	if live := a.client.confirmed.Load(); live != nil && live.Err() == nil {
		return live, nil
	}
	return a.client.cluster.Any(ctx)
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

func (a *Admin) learnBrokers(m *proto.MetadataResponse) {
	a.client.cluster.Learn(&proto.MetadataResponse{MetadataEpoch: m.MetadataEpoch,
		ClusterID: m.ClusterID, Brokers: m.Brokers})
}

// discoverBrokers asks for the other brokers, after a seed has rejected the client's first request. The wait is
// short, because the seed may be a single broker that is stopping.
func (a *Admin) discoverBrokers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, electionWait)
	defer cancel()
	for range 2 { // the seed may be closing the connection that had the rejection
		live, err := a.client.cluster.Any(ctx)
		if err != nil {
			return
		}
		m, err := conn.Call[proto.MetadataResponse](ctx, live, &proto.MetadataRequest{Selection: proto.TopicSelectionNames})
		if err == nil {
			a.learnBrokers(m)
			return
		}
	}
}

// askNode calls one broker. If the connection ends, it retries once, provided that this is safe.
func askNode[R any, P responseMessage[R]](ctx context.Context, a *Admin, node uint32,
	request proto.Message) (*R, error) {
	for repeated := false; ; repeated = true {
		live, err := a.client.cluster.Leader(ctx, cluster.RoleProduce, node)
		if err != nil {
			return nil, err
		}
		if response, resend, err := askOnce[R, P](ctx, live, request); repeated || !resend {
			return response, err
		}
	}
}

// askOnce sends a request. The resend result is true if the connection ended and nothing was changed.
//
// A change can't be repeated once it has been sent. A PING therefore goes first, so that the change
// isn't sent over a connection whose broker is already gone.
func askOnce[R any, P responseMessage[R]](ctx context.Context, live *conn.Conn,
	request proto.Message) (response *R, resend bool, err error) {
	change := !readOnly(request)
	if change {
		_, err := conn.Call[proto.PingResponse](ctx, live, &proto.PingRequest{})
		if lost := errors.Is(err, ErrDisconnected); lost || err != nil && ctx.Err() != nil {
			return nil, lost, err
		}
	}
	response, err = conn.Call[R, P](ctx, live, request)
	return response, !change && errors.Is(err, ErrDisconnected), err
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
	}
	switch request.Command() {
	case proto.CommandMetadata, proto.CommandDescribeTopic, proto.CommandVerifyTopic,
		proto.CommandDescribeAccess, proto.CommandDescribeQueue, proto.CommandDescribeQueueConfig,
		proto.CommandListGroups, proto.CommandFetchOffsets, proto.CommandDescribeBroker:
		return true
	}
	return false
}

// callNode is like askNode, but makes a single attempt. It doesn't use the consumers' connection, where the
// request would wait behind slow fetch responses.
func callNode[R any, P responseMessage[R]](ctx context.Context, c *cluster.Cluster, node uint32,
	request proto.Message) (*R, error) {
	live, err := c.Leader(ctx, cluster.RoleProduce, node)
	if err != nil {
		return nil, err
	}
	return conn.Call[R, P](ctx, live, request)
}
