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

// leaderRetry is the backoff while waiting for a leader. Learning of a leader ends the wait early.
var leaderRetry = conn.Backoff{Min: 10 * time.Millisecond, Max: 250 * time.Millisecond}

// electionWait is how long DescribeTopic waits for a leader before reporting that there is none.
const electionWait = time.Second

// electionRetries is the number of consecutive rejections that one election may cause.
const electionRetries = 32

// leaderless reports whether a failed call could succeed with a new leader.
func leaderless(err error) bool {
	if code, ok := proto.CodeOf(err); ok && !errors.Is(err, ErrDisconnected) {
		return code == ErrNotLeader || code == ErrFencedLeaderEpoch ||
			code == ErrUnknownLeaderEpoch || code == ErrPartitionUnavailable ||
			code == ErrShuttingDown || code == ErrTimedOut
	}
	return Retriable(err)
}

// retryWait returns a partition's backoff after the given number of failures. It is at least the
// delay that an overloaded broker requested, and stays short during an election.
func retryWait(backoff conn.Backoff, failures int, err error) time.Duration {
	wait := backoff.After(failures)
	if errors.Is(err, ErrNotLeader) && failures <= electionRetries {
		wait = min(wait, max(backoff.Min, leaderRetry.After(failures)))
	}
	if rejection, ok := errors.AsType[*proto.Error](err); ok {
		wait = max(wait, time.Duration(rejection.WaitMs)*time.Millisecond)
	}
	return wait
}

// sleep waits for a duration. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	return waitFor(ctx, time.After(d)) == nil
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

// cachedLeader returns a partition's cached metadata. Leader is 0 if it is unknown.
func (c *Client) cachedLeader(key partKey) cluster.Partition {
	if t := c.cluster.Cached(key.topic); t != nil && int(key.number) < len(t.Partitions) {
		return t.Partitions[key.number]
	}
	return cluster.Partition{}
}

// hasNewerLeader reports whether a partition has a leader in a later epoch than the one that was tried.
// That ends a backoff, whichever request reported the new leader.
func (c *Client) hasNewerLeader(key partKey, tried int32) bool {
	p := c.cachedLeader(key)
	return p.Leader != 0 && p.LeaderEpoch > tried
}

// followHint caches the leader that a partition's error names, if any.
func (c *Client) followHint(key partKey, err error) {
	if rejection, ok := errors.AsType[*proto.Error](err); ok && rejection.Leader != nil {
		if t := c.cluster.Cached(key.topic); t != nil {
			c.cluster.LearnLeader(key.topic, t.ID, key.number, rejection.Leader)
		}
	}
}

// movedFrom applies the hint in a node's error, and reports whether another node now leads the partition.
func (c *Client) movedFrom(node uint32, key partKey, err error) bool {
	c.followHint(key, err)
	leader := c.cachedLeader(key).Leader
	return errors.Is(err, ErrNotLeader) && leader != 0 && leader != node
}

// failover decides whether to retry a call to partition leaders. Use it only for idempotent calls.
type failover struct {
	client   *Client
	failures int
	began    time.Time
}

// again reports whether to retry a call that ended with err. If so, it returns after the backoff,
// with the topics' metadata refreshed. One retry is always allowed. In a cluster, retries continue
// while there is no leader, bounded by ctx and the request timeout.
func (r *failover) again(ctx context.Context, err error, topics ...string) bool {
	c := r.client.cluster
	if r.failures++; r.failures == 1 {
		r.began = time.Now()
	}
	switch {
	case err == nil || ctx.Err() != nil:
		return false
	case r.failures == 1 && (staleMetadata(err) || errors.Is(err, ErrDisconnected)):
	case !leaderless(err) || !c.MayBeSeveral() || time.Since(r.began) > r.client.config.requestTimeout:
		return false
	default:
		select {
		case <-time.After(leaderRetry.After(r.failures)):
		case <-c.Moved():
		case <-ctx.Done():
		}
	}
	for _, topic := range topics {
		_, _ = c.Refresh(ctx, topic) // the retry reports any problem with the topic
	}
	return ctx.Err() == nil
}

// retried runs call, retrying it as failover allows.
func retried[R any](ctx context.Context, c *Client, call func() (R, error), topics ...string) (R,
	error) {
	var rejected error
	for r := (failover{client: c}); ; {
		result, err := call()
		if _, responded := proto.CodeOf(err); responded {
			rejected = err
		} else if rejected != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			// The rejection is why the time ran out. The interrupted attempt may still succeed.
			err = fmt.Errorf("%v; last attempt: %w", rejected, err)
		}
		if !r.again(ctx, err, topics...) {
			return result, err
		}
	}
}

// respondedAbout is respondedBy for a request about one partition, and also follows the hint in the error.
// A refresh is no substitute for the hint, because it may reach a broker whose metadata is stale.
func (c *Client) respondedAbout(key partKey, node uint32, err error) error {
	c.followHint(key, err)
	return c.respondedBy(node, err)
}

// respondedBy returns a broker's error. A broker that is no longer the leader may be partitioned, so
// admin calls stop preferring it.
func (c *Client) respondedBy(node uint32, err error) error {
	if leaderless(err) {
		if live := c.confirmed.Load(); live != nil && live.Hello.NodeID == node {
			c.confirmed.CompareAndSwap(live, nil)
		}
	}
	return err
}
