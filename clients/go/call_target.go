package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// A target is the broker that a call needs. It is looked up again for each attempt.
type target struct {
	kind targetKind
	role cluster.Role
	node uint32 // for toNode

	topic     string
	partition func(count uint32) uint32 // for toLeader
	// coordinates is true if topic is created on first use. Any broker serves the call until then.
	coordinates bool

	// connectWait limits the time to find and reach the broker, unless it is 0.
	connectWait time.Duration
}

type targetKind uint8

const (
	toAny targetKind = iota
	toNode
	toLeader
	toEachLeader // the attempt calls the leaders itself
)

func anyBroker() target { return target{kind: toAny} }

func brokerWithID(node uint32) target { return target{kind: toNode, node: node} }

func leaderOf(key partKey) target {
	return target{kind: toLeader, topic: key.topic, partition: func(uint32) uint32 { return key.number }}
}

// eachLeader is the target of a call that needs several leaders. topic is "" unless they are all of one topic.
func eachLeader(topic string) target { return target{kind: toEachLeader, topic: topic} }

func groupCoordinator(group string) target {
	return target{kind: toLeader, topic: groupsTopic, coordinates: true,
		partition: func(count uint32) uint32 { return proto.PartitionForKey([]byte(group), count) }}
}

// txCoordinator is the coordinator of a transaction's name or ID, which may change between attempts.
func txCoordinator(id *string) target {
	return target{kind: toLeader, topic: proto.TransactionsTopic, coordinates: true,
		partition: func(count uint32) uint32 { return proto.TransactionCoordinator(*id, count) }}
}

// A route is what a target resolves to. Each field is set only if the target has it.
type route struct {
	live      *conn.Conn
	topic     *cluster.Topic
	partition uint32
}

// connect resolves a target.
func (c *Client) connect(ctx context.Context, to target) (route, error) {
	if to.connectWait == 0 {
		return c.resolve(ctx, to)
	}
	bound, cancel := context.WithTimeout(ctx, to.connectWait)
	defer cancel()
	at, err := c.resolve(bound, to)
	if err != nil && bound.Err() != nil && ctx.Err() == nil && !Retriable(err) {
		err = fmt.Errorf("%w: %w", ErrRequestTimeout, err) // worth retrying
	}
	return at, err
}

func (c *Client) resolve(ctx context.Context, to target) (at route, err error) {
	switch to.kind {
	case toAny:
		// Another broker than the one that served a confirmed listing may be cut off, and would then describe
		// the listed objects from old metadata.
		if at.live = c.confirmed.Load(); at.live == nil || at.live.Err() != nil {
			at.live, err = c.cluster.Any(ctx)
		}
	case toNode:
		at.live, err = c.cluster.Leader(ctx, to.role, to.node)
	case toLeader:
		return c.resolveLeader(ctx, to)
	}
	return at, err
}

func (c *Client) resolveLeader(ctx context.Context, to target) (at route, err error) {
	at.topic, err = c.cluster.Topic(ctx, to.topic)
	if to.coordinates && (errors.Is(err, ErrUnknownTopic) || errors.Is(err, ErrNotAllowed)) {
		return c.resolve(ctx, anyBroker())
	}
	if err != nil {
		return at, err
	}
	at.partition = to.partition(uint32(len(at.topic.Partitions)))
	node, err := leaderID(at.topic, at.partition)
	if err == nil {
		at.live, err = c.cluster.Leader(ctx, to.role, node)
	}
	return at, err
}

// leaderID returns the node that leads a partition.
func leaderID(t *cluster.Topic, number uint32) (uint32, error) {
	switch {
	case int(number) >= len(t.Partitions):
		return 0, partitionError(t.Name, number, len(t.Partitions))
	case t.Partitions[number].Leader == 0:
		return 0, ErrPartitionUnavailable.Errorf("topic %q partition %d currently has no leader", t.Name, number)
	}
	return t.Partitions[number].Leader, nil
}

// discoverBrokers asks for the other brokers, after a seed has rejected the client's first request. The wait is
// short, because the seed may be a single broker that is stopping.
func (c *Client) discoverBrokers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, electionWait)
	defer cancel()
	for range 2 { // the seed may be closing the connection that had the rejection
		live, err := c.cluster.Any(ctx)
		if err != nil {
			return
		}
		m, err := conn.Call[proto.MetadataResponse](ctx, live, &proto.MetadataRequest{Selection: proto.TopicSelectionNames})
		if err == nil {
			c.cluster.Learn(m)
			return
		}
	}
}
