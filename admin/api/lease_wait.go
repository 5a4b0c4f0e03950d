package api

import (
	"context"
	"errors"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// The broker pushes jobs, and never says that it has none. So even a request with wait_seconds 0 must
// allow time for a push.
const (
	readyJobWait = time.Second           // covers joining the group and storing the lease
	noJobWait    = 50 * time.Millisecond // covers a job that was pushed with an earlier request's credit
)

// leaseWait returns how long a request waits for its first job.
func (c *caller) leaseWait(ctx context.Context, key queueKey, seconds int) time.Duration {
	if seconds > 0 {
		return time.Duration(seconds) * time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, readyJobWait)
	defer cancel()
	partitions, err := c.Admin().DescribeQueueIn(ctx, key.group, key.topic)
	if err != nil || mayHaveReadyJob(partitions) { // the lease itself reports a permanent error
		return readyJobWait
	}
	return noJobWait
}

// mayHaveReadyJob reports whether a group has a job to lease, or has not started on the topic yet.
func mayHaveReadyJob(partitions []pulsemq.QueuePartition) bool {
	return len(partitions) == 0 || slices.ContainsFunc(partitions, func(p pulsemq.QueuePartition) bool {
		return p.Available > 0 && p.Hold != pulsemq.QueueHoldPaused
	})
}

// awaitJobs waits for up to limit jobs. It returns neither jobs nor an error if none arrive in time.
//
// The consumer doesn't report a rejected token, because it expects a new one. An HTTP worker needs the error
// to send one, so awaitJobs checks the token with the broker when it expires and when the wait ends.
func (m *queueMember) awaitJobs(ctx context.Context, wait time.Duration, limit int) ([]*pulsemq.QueueMessage, error) {
	c := m.caller
	if c.token == nil {
		return m.poll(ctx, wait, limit)
	}
	for end := time.Now().Add(wait); wait > 0 && ctx.Err() == nil; wait = time.Until(end) {
		valid := max(time.Until(expiryOf(*c.token.Load())), renewalTime)
		if messages, err := m.poll(ctx, min(wait, valid), limit); len(messages) > 0 || err != nil {
			return messages, err
		}
		check, cancel := context.WithTimeout(ctx, renewalTime)
		err := c.confirm(check)
		cancel()
		if errors.Is(err, pulsemq.ErrUnauthenticated) {
			return nil, Login{Token: *c.token.Load()}.explain(err)
		}
	}
	return nil, nil
}

// poll is like awaitJobs, but doesn't check the token.
func (m *queueMember) poll(ctx context.Context, wait time.Duration, limit int) ([]*pulsemq.QueueMessage, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	defer context.AfterFunc(m.failed, cancel)()
	messages, err := m.consumer.PollBatch(ctx, limit)
	if len(messages) == 0 && ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil, context.Cause(m.failed)
	}
	if _, onePartition := errors.AsType[*pulsemq.PartitionError](err); err != nil && !onePartition {
		m.fail(err)
	}
	return messages, err
}
