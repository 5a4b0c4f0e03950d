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

// txBackoff is the backoff between attempts of a transaction's request.
var txBackoff = conn.Backoff{Min: 20 * time.Millisecond, Max: time.Second}

// txRetry runs a request for one of topic's partitions until it succeeds or fails permanently. It
// stops retrying when ctx is done, or after limit unless that is 0.
func (c *Client) txRetry(ctx context.Context, topic string, limit time.Duration,
	attempt func() error) error {
	for failures, began := 1, time.Now(); ; failures++ {
		err := attempt()
		retriable := Retriable(err) || errors.Is(err, ErrDisconnected) && !errors.Is(err, ErrClosed)
		if !retriable || limit > 0 && time.Since(began) > limit {
			return err
		}
		moved := c.cluster.Moved()
		c.cluster.RefreshLater(topic)
		select {
		case <-time.After(retryWait(txBackoff, failures, err)):
		case <-moved:
		case <-ctx.Done():
			return fmt.Errorf("%w; the last attempt failed: %s", ctx.Err(), unprefixed(err))
		}
	}
}

// txTopic returns a topic's metadata, waiting for it no longer than the request timeout.
func (c *Client) txTopic(ctx context.Context, name string) (*cluster.Topic, error) {
	if t := c.cluster.Cached(name); t != nil {
		return t, nil
	}
	return c.txRefresh(ctx, name)
}

// txRefresh is like txTopic, but bypasses the cache.
func (c *Client) txRefresh(ctx context.Context, name string) (*cluster.Topic, error) {
	bound, cancel := context.WithTimeout(ctx, c.config.requestTimeout)
	defer cancel()
	t, err := c.cluster.Refresh(bound, name)
	if err != nil && bound.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w: %w", ErrRequestTimeout, err) // worth retrying
	}
	return t, err
}

// txCoordinator connects to the coordinator of a name or transactional ID, or to any broker if no
// transaction has run yet.
func (c *Client) txCoordinator(ctx context.Context, id string) (*conn.Conn, error) {
	t, err := c.txTopic(ctx, proto.TransactionsTopic)
	// A broker without transactions may also reject the topic's name.
	if errors.Is(err, ErrUnknownTopic) || errors.Is(err, ErrNotAllowed) || errors.Is(err, ErrInvalidName) {
		ctx, cancel := context.WithTimeout(ctx, c.config.requestTimeout)
		defer cancel()
		return c.cluster.Any(ctx)
	}
	if err != nil {
		return nil, err
	}
	return c.leaderOf(ctx, t, proto.TransactionCoordinator(id, uint32(len(t.Partitions))))
}

// txCoordinatorResponded is respondedAbout for a request on a connection from txCoordinator.
func (c *Client) txCoordinatorResponded(id string, live *conn.Conn, err error) error {
	if err == nil {
		return nil
	}
	if t := c.cluster.Cached(proto.TransactionsTopic); t != nil && len(t.Partitions) > 0 {
		c.followHint(partKey{t.Name, proto.TransactionCoordinator(id, uint32(len(t.Partitions)))}, err)
	}
	return c.respondedBy(live.Hello.NodeID, err)
}

// leaderOf connects to a partition's leader.
func (c *Client) leaderOf(ctx context.Context, t *cluster.Topic, number uint32) (*conn.Conn, error) {
	leader, err := leaderID(t, number)
	if err != nil {
		return nil, err
	}
	return c.cluster.Leader(ctx, cluster.RoleProduce, leader)
}

// txWrite sends one of a transaction's writes to a partition's leader, and retries it for up to the
// request timeout.
func (c *Client) txWrite(ctx context.Context, key partKey,
	send func(*conn.Conn, *cluster.Topic) error) error {
	write := func() error {
		return c.txRetry(ctx, key.topic, c.config.requestTimeout, func() error {
			t, err := c.txTopic(ctx, key.topic)
			if err != nil {
				return err
			}
			live, err := c.leaderOf(ctx, t, key.number)
			if err != nil {
				return err
			}
			return c.respondedAbout(key, live.Hello.NodeID, send(live, t))
		})
	}
	err := write()
	if errors.Is(err, ErrUnknownTopic) { // the topic may have been recreated with a new ID
		if _, err = c.txRefresh(ctx, key.topic); err == nil {
			err = write()
		}
	}
	if err != nil {
		return fmt.Errorf("topic %q partition %d: %w", key.topic, key.number, err)
	}
	return nil
}
