package pulsemq

import (
	"context"
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// leaderRetry is the pause of a call that waits for a leader. News of one ends it early.
var leaderRetry = conn.Backoff{Min: 10 * time.Millisecond, Max: 250 * time.Millisecond}

// electionWait is how long a description waits for a leader before it says that there is none.
const electionWait = time.Second

// electionRetries is how many refusals in a row may be those of one election.
const electionRetries = 32

// leaderless says whether a call has failed in a way that another leader would mend.
func leaderless(err error) bool {
	if code, ok := proto.CodeOf(err); ok && !errors.Is(err, ErrDisconnected) {
		return code == ErrNotLeader || code == ErrFencedLeaderEpoch ||
			code == ErrUnknownLeaderEpoch || code == ErrPartitionUnavailable ||
			code == ErrShuttingDown || code == ErrTimedOut
	}
	return Retriable(err)
}

// retryWait is how long a partition rests after so many failures: no shorter than an overloaded
// broker has asked for, and not for long during an election.
func retryWait(backoff conn.Backoff, failures int, err error) time.Duration {
	wait := backoff.After(failures)
	if errors.Is(err, ErrNotLeader) && failures <= electionRetries {
		wait = min(wait, max(backoff.Min, leaderRetry.After(failures)))
	}
	var refusal *proto.Error
	if errors.As(err, &refusal) {
		wait = max(wait, time.Duration(refusal.WaitMs)*time.Millisecond)
	}
	return wait
}

// failover decides whether a call to leaders is made again. It is for calls that do no harm twice.
type failover struct {
	client   *Client
	failures int
	began    time.Time
}

// again says whether to repeat a call that has ended with err, and returns when it is time to, with
// the topics looked up anew. Once it is repeated anywhere. In a cluster it is for as long as there
// is no leader, within ctx and the request timeout.
func (r *failover) again(ctx context.Context, err error, topics ...string) bool {
	c := r.client.cluster
	if r.failures++; r.failures == 1 {
		r.began = time.Now()
	}
	switch {
	case err == nil || ctx.Err() != nil:
		return false
	case r.failures == 1 && (staleMetadata(err) || errors.Is(err, ErrDisconnected)):
	case !leaderless(err) || !c.Several() || time.Since(r.began) > r.client.config.requestTimeout:
		return false
	default:
		select {
		case <-time.After(leaderRetry.After(r.failures)):
		case <-c.Moved():
		case <-ctx.Done():
		}
	}
	for _, topic := range topics {
		_, _ = c.Refresh(ctx, topic) // the call finds out what is wrong with it
	}
	return ctx.Err() == nil
}

// retried makes a call until it needs no repeating.
func retried[R any](ctx context.Context, c *Client, call func() (R, error), topics ...string) (R,
	error) {
	for r := (failover{client: c}); ; {
		if result, err := call(); !r.again(ctx, err, topics...) {
			return result, err
		}
	}
}

// answeredBy returns a broker's error. One that does not lead may be cut off and know nothing of
// its successor, so the others are asked.
func (c *Client) answeredBy(node uint32, err error) error {
	if leaderless(err) {
		c.cluster.Suspect(node)
	}
	return err
}
