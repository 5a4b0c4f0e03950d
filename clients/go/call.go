package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// A call says where a request goes and when it is repeated. Client.do runs it.
type call struct {
	to target

	// within is how long after the first failure another attempt may start. If it is 0, there is only one.
	within time.Duration

	// idempotent allows repeating a request that a broker may have executed.
	idempotent bool

	// patience makes a call wait out every retriable error with this backoff. Other calls wait only for a
	// cluster to fail over, so they report an overloaded broker, or a single one that is down.
	patience conn.Backoff

	// These make a call without patience also wait for a single broker to restart, or for an overload to end.
	awaitsRestart, awaitsCapacity bool
}

// forever lets a call be retried until its context ends.
const forever = time.Duration(math.MaxInt64)

// An attempt sends a call's request once. live is nil if the target is eachLeader, and t is nil unless the
// target is one partition's leader. An attempt about several partitions returns their errors with joinPartitions.
type attempt func(live *conn.Conn, t *cluster.Topic) error

// usualCall returns a call for an idempotent request, which waits up to the request timeout for a failover.
func (c *Client) usualCall(to target) call {
	return call{to: to, within: c.config.requestTimeout, idempotent: true}
}

// do runs a call. It connects to the target, makes attempts, and applies their errors to the metadata.
func (c *Client) do(ctx context.Context, k call, send attempt) error {
	r := retrier{call: k, client: c}
	for {
		moved := c.cluster.Moved() // before the attempt, so that no later change is missed
		at, sent, err := c.try(ctx, k, send)
		if err == nil {
			return nil
		}
		topics := c.report(ctx, k.to, at, err)
		if ctx.Err() != nil {
			return r.interrupted(ctx, err, sent)
		}
		wait, again := r.next(err, sent)
		if !again {
			return err
		}
		if r.pause(ctx, wait, topics, moved); ctx.Err() != nil {
			return r.interrupted(ctx, err, false)
		}
	}
}

// try makes one attempt. sent is true if a broker may have received its request.
func (c *Client) try(ctx context.Context, k call, send attempt) (at route, sent bool, err error) {
	if at, err = c.connect(ctx, k.to); err != nil {
		return at, false, err
	}
	if !k.idempotent {
		// The request can't be repeated, so it must not go to a broker that is already gone.
		_, err := conn.Call[proto.PingResponse](ctx, at.live, &proto.PingRequest{})
		if errors.Is(err, ErrDisconnected) || err != nil && ctx.Err() != nil {
			return at, false, err
		}
	}
	return at, at.live != nil, send(at.live, at.topic)
}

// report applies a failed attempt to the client's routes, and returns the topics that are being refreshed.
func (c *Client) report(ctx context.Context, to target, at route, err error) (topics []string) {
	if live := c.confirmed.Load(); leaderless(err) && live != nil && at.live != nil && live.Hello.NodeID == at.live.Hello.NodeID {
		c.confirmed.CompareAndSwap(live, nil)
	}
	if to.kind == toAny && declined(err) && !c.cluster.Several() {
		c.discoverBrokers(ctx)
	}
	failed := map[partKey]error{{to.topic, at.partition}: err}
	if several, ok := errors.AsType[*partitionErrors](err); ok {
		failed = several.all
	}
	// In other calls, an error's hint may be about a different partition.
	hasHints := to.kind == toNode || at.topic != nil
	for key, err := range failed {
		switch t := c.cluster.Cached(key.topic); {
		case t == nil || !misrouted(err):
		case !hasHints:
			c.cluster.RefreshLater(key.topic)
			topics = append(topics, key.topic)
		case !c.reroute(key, cmp.Or(at.topic, t).ID, err):
			topics = append(topics, key.topic)
		}
	}
	return topics
}

// retrier is the state of a call's retries.
type retrier struct {
	call
	client *Client

	failures int
	began    time.Time // the first failure
	last     error     // of the last attempt that was not interrupted

	reconnected, refreshed bool // each allows one immediate retry
}

// next reports whether to retry after an error, and how long to back off first.
func (r *retrier) next(err error, sent bool) (wait time.Duration, again bool) {
	if r.failures++; r.failures == 1 {
		r.began = time.Now()
	}
	r.last = err
	lost := errors.Is(err, ErrDisconnected) && !errors.Is(err, ErrClosed)
	down := errors.Is(err, ErrUnreachable) && Retriable(err)
	needsLeader := r.to.kind == toLeader || r.to.kind == toEachLeader
	switch {
	case time.Since(r.began) >= r.within, sent && !r.idempotent && !declined(err):
		return 0, false
	case r.patience != conn.Backoff{} && (lost || Retriable(err)), r.awaitsCapacity && errors.Is(err, ErrOverloaded):
		again = true
	case (lost || down && r.awaitsRestart) && !r.reconnected: // the topic's refresh waits for a broker
		r.reconnected = true
		return 0, true
	case needsLeader && staleMetadata(err) && !r.refreshed:
		r.refreshed = true
		return 0, true
	case needsLeader:
		again = leaderless(err) && r.client.cluster.MayBeSeveral()
	case r.to.kind == toAny:
		again = (lost && leaderless(err) || declined(err)) && r.client.cluster.MayBeSeveral()
	}
	return retryWait(cmp.Or(r.patience, leaderRetry), r.failures, err), again
}

// pause waits for a backoff or, before an immediate retry, for the topics to be refreshed. A new leader ends the wait.
func (r *retrier) pause(ctx context.Context, wait time.Duration, topics []string, moved <-chan struct{}) {
	if wait > 0 {
		sleepUnless(ctx, wait, moved)
		return
	}
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		select {
		case <-r.client.cluster.Refreshed(topic):
		case <-moved:
		case <-ctx.Done():
		}
	}
}

// interrupted returns the error of a call whose context has ended. It starts with the failure that used up the time.
func (r *retrier) interrupted(ctx context.Context, err error, sent bool) error {
	switch {
	case r.last == nil, sent && !errors.Is(err, ctx.Err()):
		return err
	case sent: // the request may still succeed, so the error must not have the earlier code
		return fmt.Errorf("%v; last attempt: %w", r.last, err)
	}
	return fmt.Errorf("%w: %w", r.last, ctx.Err())
}

// sleep waits for a duration. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool { return sleepUnless(ctx, d, nil) }

// sleepUnless is like sleep, but also returns when wake is closed.
func sleepUnless(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-time.After(d):
	case <-wake:
	case <-ctx.Done():
		return false
	}
	return true
}
