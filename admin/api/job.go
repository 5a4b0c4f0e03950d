package api

import (
	"context"
	"math"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Lease asks for jobs.
type Lease struct {
	Topic        string `json:"topic"`
	Max          int    `json:"max,omitempty" default:"1" minimum:"1" maximum:"100"`
	WaitSeconds  int    `json:"wait_seconds,omitempty" default:"10" minimum:"1" maximum:"30" doc:"How long to wait for the first job."`
	LeaseSeconds int    `json:"lease_seconds,omitempty" default:"30" minimum:"1" maximum:"43200" doc:"A job that is not settled by then is delivered again."`
}

// Job is a record that nobody else in the group gets for now.
type Job struct {
	Receipt string `json:"receipt" doc:"Settles it, at this broker and with this login."`
	Attempt int    `json:"attempt"`
	Last    bool   `json:"last" doc:"When this attempt fails, it is given up."`
	operate.Message
}

// Outcome says what has become of a job.
type Outcome struct {
	Receipt string `json:"receipt"`
	Outcome string `json:"outcome" enum:"ack,nack,reject,release,extend" doc:"Done; again later; never again; not looked at; still at work."`
	Seconds int    `json:"seconds,omitempty" minimum:"0" maximum:"43200" doc:"The delay of nack, else the topic's back-off; the new lease of extend, else as before."`
	Reason  string `json:"reason,omitempty" maxLength:"1024" doc:"Of nack and reject, for the dead letter."`
}

// Outcomes settle jobs.
type Outcomes struct {
	Jobs []Outcome `json:"jobs" minItems:"1" maxItems:"1000"`
}

func (a *API) jobRoutes() {
	route(a, all, operation("POST /groups/{group}/lease", "leaseJobs",
		"Lease records as a member of a queue group"), leaseJobs)
	register(a, all, operation("POST /groups/{group}/settle", "settleJobs",
		"Settle leased records; an error lists those that were not"), settleJobs)
}

func leaseJobs(ctx context.Context, c *caller, in *struct {
	GroupPath
	Body Lease
}) (List[Job], error) {
	jobs := listOf[Job](nil)
	m, err := c.joinQueue(ctx, queueKey{in.Group, in.Body.Topic})
	if err != nil {
		return jobs, err
	}
	defer m.release()
	wait, cancel := context.WithTimeout(ctx, time.Duration(in.Body.WaitSeconds)*time.Second)
	defer cancel()
	messages, err := m.consumer.PollBatch(wait, in.Body.Max)
	if wait.Err() != nil && len(messages) == 0 {
		return jobs, ctx.Err()
	}
	if err != nil {
		m.retire()
	}
	for _, message := range messages {
		receipt := m.hold(message, time.Duration(in.Body.LeaseSeconds)*time.Second)
		jobs.Items = append(jobs.Items, Job{receipt, message.Attempt, message.Last,
			operate.NewMessage(&message.Record, math.MaxInt)})
		// It is kept for its lease, which may be hours; its bytes are not needed for that.
		message.Key, message.Value, message.Headers = nil, nil, nil
	}
	return jobs, err
}

func settleJobs(ctx context.Context, c *caller, in *struct {
	GroupPath
	Body Outcomes
}) (*struct{}, error) {
	sent := make([]*pulsemq.QueueOutcome, len(in.Body.Jobs))
	for i, o := range in.Body.Jobs {
		sent[i] = c.queues.settle(in.Group, o)
	}
	errs := make([]error, len(sent))
	for i, outcome := range sent {
		if outcome == nil {
			errs[i] = pulsemq.ErrLeaseLost.Errorf(
				"the receipt is settled, has run out, or is of another group, login or broker")
		} else {
			errs[i] = outcome.Wait(ctx)
		}
	}
	return nil, partly("jobs", errs)
}
