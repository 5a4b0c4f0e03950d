package api

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// Lease is a request for jobs.
type Lease struct {
	Topic        string `json:"topic"`
	Max          int    `json:"max,omitempty" default:"1" minimum:"1" maximum:"100" doc:"The maximum number of jobs to return."`
	WaitSeconds  *int   `json:"wait_seconds,omitempty" default:"10" minimum:"0" maximum:"30" doc:"How long to wait for the first job. With 0, the request doesn't wait for new jobs."`
	LeaseSeconds int    `json:"lease_seconds,omitempty" minimum:"1" maximum:"86400" doc:"How long the worker has to finish a job before it is redelivered. The default is the topic's queue.ack.timeout.ms."`
}

// waitSecondsDefault is the default of Lease.WaitSeconds, which is a pointer so that 0 is not replaced.
const waitSecondsDefault = 10

// Job is a message that is leased to one worker.
type Job struct {
	Receipt string `json:"receipt" doc:"Identifies the job in a settle request. It is valid on any node, for the same principal."`
	Attempt int    `json:"attempt"`
	Last    bool   `json:"last" doc:"True if this is the final attempt. If it fails, the job is not retried."`
	operate.Message
}

// Outcome is a worker's result for one job.
type Outcome struct {
	Receipt string `json:"receipt"`
	Outcome string `json:"outcome" enum:"ack,nack,reject,release,extend" doc:"ack: the job is done. nack: retry it later. reject: fail it permanently. release: return it without using an attempt. extend: renew the lease."`
	Seconds int    `json:"seconds,omitempty" minimum:"0" maximum:"604800" doc:"For nack, the retry delay (default: the queue's backoff). For release, how long to snooze the job. For extend, the new lease duration, up to 86400 (default: the previous one, or the first one on another node). Ignored for ack, and not allowed for reject."`
	Reason  string `json:"reason,omitempty" maxLength:"1024" doc:"Why the job failed, for nack and reject. It is stored with the dead-lettered message."`
}

// leaseSecondsMax is the longest lease, as for an SDK worker.
const leaseSecondsMax = proto.LeaseTimeoutMsMax / 1000

// fault returns an error if the outcome would not have the effect that its sender expects.
func (o *Outcome) fault() error {
	switch {
	case o.Outcome == "reject" && o.Seconds > 0:
		return operate.Inputf("a rejected job is never retried, so \"seconds\" cannot be set: use nack to retry the job later")
	case o.Outcome == "extend" && o.Seconds > leaseSecondsMax:
		return operate.Inputf("cannot extend a lease by %d seconds: the limit is %d", o.Seconds,
			leaseSecondsMax)
	}
	return nil
}

// of returns the outcome for a receipt whose first lease had the given duration.
func (o *Outcome) of(receipt pulsemq.Receipt, lease time.Duration) pulsemq.ReceiptOutcome {
	to, seconds := pulsemq.ReceiptOutcome{Receipt: receipt}, time.Duration(o.Seconds)*time.Second
	switch o.Outcome {
	case "ack":
		to.Outcome = proto.SettlementAck
	case "nack":
		to.Outcome, to.Delay, to.Reason = proto.SettlementNack, seconds, o.Reason
	case "reject":
		to.Outcome, to.Reason = proto.SettlementReject, o.Reason
	case "release":
		to.Outcome, to.Delay = proto.SettlementRelease, seconds
	default:
		to.Outcome, to.Delay = proto.SettlementExtend, cmp.Or(seconds, lease)
	}
	return to
}

// Outcomes settle jobs.
type Outcomes struct {
	Jobs       []Outcome `json:"jobs" minItems:"1" maxItems:"1000"`
	Idempotent bool      `json:"idempotent,omitempty" doc:"Let an ack succeed if its job is already done, even if another worker finished it. Set this if you may repeat the request."`
}

func (a *API) jobRoutes() {
	route(a, all, operation("POST /groups/{group}/lease", "leaseJobs",
		"Lease jobs from a queue group"), leaseJobs)
	register(a, all, operation("POST /groups/{group}/settle", "settleJobs",
		"Ack, nack, reject, release or extend leased jobs"), settleJobs)
	a.findJobRoutes()
	a.failedJobRoutes()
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
	wait := c.leaseWait(ctx, m.queueKey, *cmp.Or(in.Body.WaitSeconds, new(waitSecondsDefault)))
	messages, err := m.awaitJobs(ctx, wait, in.Body.Max)
	if err == nil && len(messages) == 0 {
		if tooLarge := m.tooLarge.Swap(nil); tooLarge != nil {
			return jobs, *tooLarge
		}
		return jobs, ctx.Err()
	}
	if err != nil {
		m.retire()
	}
	leased := len(messages)
	if messages = affordable(ctx, messages); len(messages) == 0 && leased > 0 {
		return jobs, errNoMemory
	}
	var handOffs []*pulsemq.QueueOutcome
	outOfMemory := false
	for _, message := range messages {
		if ctx.Err() != nil { // the worker has disconnected, and will never see the job
			message.Release()
			continue
		}
		lease := cmp.Or(time.Duration(in.Body.LeaseSeconds)*time.Second, message.AckTimeout)
		receipt := m.hold(message, lease)
		if receipt == "" {
			message.Release()
			outOfMemory = true
			continue
		}
		handOffs = append(handOffs, message.HandOff(lease))
		jobs.Items = append(jobs.Items, Job{receipt, message.Attempt, message.Last,
			operate.NewMessage(&message.Record, math.MaxInt)})
		// The message is retained for its lease, which may last hours, so drop its contents.
		message.Key, message.Value, message.Headers = nil, nil, nil
	}
	if outOfMemory && len(jobs.Items) == 0 {
		return jobs, errNoLeaseMemory
	}
	// Until the broker has a hand-off, it could undo an extension through another node, and the job's
	// earlier receipts still work. After other errors, the lease is restored on the next connection.
	held := jobs.Items[:0]
	for i, handOff := range handOffs {
		if !errors.Is(handOff.Wait(ctx), pulsemq.ErrLeaseLost) {
			held = append(held, jobs.Items[i])
		}
	}
	jobs.Items = held
	return jobs, err
}

func settleJobs(ctx context.Context, c *caller, in *struct {
	GroupPath
	Body Outcomes
}) (*struct{}, error) {
	sent := make([]*pulsemq.QueueOutcome, len(in.Body.Jobs))
	errs := make([]error, len(sent))
	var others []pulsemq.ReceiptOutcome // for jobs that this caller doesn't hold
	var positions []int
	for i, o := range in.Body.Jobs {
		if errs[i] = o.fault(); errs[i] != nil { // an invalid outcome must not block other acks
			continue
		}
		if receipt, lease, ok := parseReceipt(c.principal, in.Group, o.Receipt); !ok {
			errs[i] = pulsemq.ErrLeaseLost.Errorf("the receipt is invalid, or belongs to another group or user")
		} else if sent[i] = c.queues.settle(o); sent[i] == nil {
			others, positions = append(others, o.of(receipt, lease)), append(positions, i)
		}
	}
	for n, err := range c.Admin().Settle(ctx, others) {
		if o := others[n]; o.Outcome == proto.SettlementAck && errors.Is(err, pulsemq.ErrLeaseLost) {
			err = lateAck(ctx, c.Admin(), o.Receipt, in.Body.Idempotent)
		}
		errs[positions[n]] = err
	}
	for i, outcome := range sent {
		if outcome != nil {
			errs[i] = outcome.Wait(ctx)
		}
	}
	return nil, partly("jobs", errs)
}
