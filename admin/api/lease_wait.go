package api

import (
	"context"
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
