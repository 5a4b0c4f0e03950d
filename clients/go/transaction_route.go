package pulsemq

import (
	"context"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
)

// txBackoff is the backoff between attempts of a transaction's request.
var txBackoff = conn.Backoff{Min: 20 * time.Millisecond, Max: time.Second}

// patientCall returns a call for an idempotent request that outlasts all retriable errors for up to the request timeout.
func (c *Client) patientCall(to target) call {
	to.connectWait = c.config.requestTimeout
	return call{to: to, within: c.config.requestTimeout, idempotent: true, patience: txBackoff}
}

// txWrite sends one of a transaction's writes to a partition's leader.
func (c *Client) txWrite(ctx context.Context, key partKey, send attempt) error {
	if err := c.do(ctx, c.patientCall(leaderOf(key)), send); err != nil {
		return fmt.Errorf("topic %q partition %d: %w", key.topic, key.number, err)
	}
	return nil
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
