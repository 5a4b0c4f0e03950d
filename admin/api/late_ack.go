package api

import (
	"context"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// outcomePoll is how often a repeated ack checks whether the first one is durable. Only a slow disk or
// an open transaction makes it check more than once or twice.
const outcomePoll = 50 * time.Millisecond

// jobFinder is a *pulsemq.Admin.
type jobFinder interface {
	FindJob(context.Context, pulsemq.JobQuery) (pulsemq.JobStatus, error)
}

// lateAck returns the result of an ack whose lease has ended. The broker doesn't remember which worker
// finished a job, so it can't distinguish a repeated ack from a late one.
func lateAck(ctx context.Context, jobs jobFinder, r pulsemq.Receipt, idempotent bool) error {
	if !idempotent {
		return pulsemq.ErrLeaseLost.Errorf("the job is already settled, or another worker has received it; " +
			"to let a repeated ack succeed, set \"idempotent\": true")
	}
	for {
		job, err := jobs.FindJob(ctx,
			pulsemq.JobQuery{Topic: r.Topic, Group: r.Group, Partition: r.Partition, Offset: r.Offset})
		storing := job.State == pulsemq.JobInFlight && job.Until.IsZero()
		switch {
		case err != nil || job.State == pulsemq.JobDone:
			return err
		case !storing:
			return pulsemq.ErrLeaseLost.Errorf("the lease has ended, and the job's state is %v", job.State)
		case !core.Sleep(ctx, outcomePoll):
			return pulsemq.ErrTimedOut.Errorf("the job's earlier outcome is not stored yet: try again")
		}
	}
}
