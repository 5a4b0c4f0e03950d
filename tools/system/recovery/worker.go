package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

type outcome int

const (
	ack outcome = iota
	ackInTransaction
	nack
	reject
)

func always(o outcome) func(*message) outcome { return func(*message) outcome { return o } }

// idleReportsMax is how often in a row a group must report no work before an expected job counts as lost.
const idleReportsMax = 50

// serve runs a worker until the group has nothing left to deliver. handle must settle its job.
func (a *application) serve(g *group, expectsMore func() bool, handle func(*pulsemq.QueueMessage, *job)) {
	if paused := a.setting(g.name, "paused"); paused.may("true") {
		paused.set(absent)
		check(a.admin.ResumeQueue(a.ctx, g.name))
	}
	worker := must(a.client.NewQueueConsumer(g.name, pulsemq.QueueTopics(a.name), pulsemq.QueuePrefetch(16)))
	defer worker.Close(a.ctx)
	const waitMin, waitMax = 20 * time.Millisecond, 200 * time.Millisecond
	for wait, idleReports, last := waitMin, 0, time.Now(); ; {
		ctx, cancel := context.WithTimeout(a.ctx, wait)
		delivery, err := worker.Poll(ctx)
		if cancel(); !errors.Is(err, context.DeadlineExceeded) {
			if check(err); a.replacesExpired(&delivery.Record) {
				delivery.Ack()
			} else {
				handle(delivery, a.job(g, a.identify(delivery.Key, delivery.Value, delivery.Headers)))
			}
			wait, idleReports, last = waitMin, 0, time.Now()
			continue
		}
		wait = min(2*wait, waitMax)
		partitions := a.describeQueue(g)
		if len(partitions) == int(a.partitions) && !slices.ContainsFunc(partitions, busy) {
			if idleReports++; !expectsMore() || idleReports == idleReportsMax {
				return
			}
		} else if idleReports = 0; time.Since(last) > patience {
			fail("stuck queue", "%s has work, but delivers nothing: %+v", g.name, partitions)
		}
	}
}

// busy reports whether a partition may deliver a job soon. A job that the broker is skipping, such as a compacted
// one, is in no count, but it blocks its key until that is stored.
func busy(p pulsemq.QueuePartition) bool {
	return p.Err != nil || p.Available+p.Leased+p.Dying > 0 || p.HighOffset < p.HighWatermark ||
		p.KeyWaiting > 0 && p.Delayed == 0 ||
		slices.ContainsFunc(p.Blockers, func(b pulsemq.QueueBlocker) bool {
			return !b.Until.IsZero() && time.Until(b.Until) < later/2
		})
}

func (a *application) describeQueue(g *group) []pulsemq.QueuePartition {
	return must(a.admin.DescribeQueueIn(a.ctx, g.name, a.name))
}

// runJobs settles a group's ready jobs, and checks that they are those of the model.
func (a *application) runJobs(g *group, choose func(*message) outcome) (ran bool) {
	for _, j := range g.jobs {
		if !j.may(ready) {
			continue
		}
		j.leased = true
		if j.attempt+1 >= g.attemptsMax { // a crash may interrupt its last attempt
			j.allow(g.failed, dead)
		}
	}
	a.serve(g, func() bool { return g.due() != nil }, func(delivery *pulsemq.QueueMessage, j *job) {
		if !j.may(ready) {
			fail("wrong job", "%s was delivered, but is %v", g.jobName(j.message), j.now)
		}
		ran, j.offset, j.attempt = true, delivery.Offset, delivery.Attempt
		a.settle(g, j, delivery, choose(j.message))
	})
	if j := g.due(); j != nil {
		fail("lost job", "%s is ready, but was not delivered: %+v", g.jobName(j.message), a.describeQueue(g))
	}
	for _, j := range g.jobs {
		j.replace(unscanned, absent)
	}
	return ran
}

// errorText is the reason that a worker gives for a nack. Half of the messages share a text, which the broker stores once.
func errorText(m *message, attempt int) string {
	if m.number%2 == 1 {
		return fmt.Sprint("the database was down during attempt ", attempt)
	}
	return fmt.Sprint(m.name(), " failed attempt ", attempt)
}

func (a *application) settle(g *group, j *job, delivery *pulsemq.QueueMessage, o outcome) {
	var err error
	switch o {
	case ack:
		j.set(absent)
		err = delivery.Ack().Wait(a.ctx)
	case ackInTransaction:
		j.set(absent)
		err = a.client.Transact(a.ctx, func(tx *pulsemq.Tx) error { return tx.Ack(delivery) })
	case nack:
		if j.attempt < g.attemptsMax {
			j.set(retrying)
		} else {
			g.fail(j)
		}
		err = delivery.Nack(later, errorText(j.message, j.attempt)).Wait(a.ctx)
	case reject:
		g.fail(j)
		err = delivery.Reject("rejected").Wait(a.ctx)
	}
	if a.failedOver(err) { // the outcome may be lost, and the job then runs again
		j.add(ready)
	} else if !j.fragile || !errors.Is(err, pulsemq.ErrLeaseLost) {
		check(err)
	}
}

// failedOver reports whether a worker's outcome has met a new leader. A cluster on a slow machine can replace one at any time.
func (a *application) failedOver(err error) bool {
	return a.has("cluster") && errors.Is(err, pulsemq.ErrNotLeader)
}

// work gives each of a group's ready jobs an outcome that doesn't depend on the order of delivery.
func (a *application) work(r *rand.Rand) bool {
	outcomes, seed := []outcome{ack, reject, pick(r, ack, nack, nack, reject)}, r.IntN(1000)
	if slices.Contains(a.effective, "transaction") {
		outcomes[0] = ackInTransaction
	}
	return a.runJobs(pick(r, a.groups...), func(m *message) outcome { return pick(random(seed+m.number), outcomes...) })
}

func (a *application) retry(r *rand.Rand) bool { return a.retryNow(pick(r, a.groups...)) }

func (a *application) retryNow(g *group) (retried bool) {
	for _, j := range g.jobs {
		j.replace(retrying, ready)
	}
	for _, p := range a.describeQueue(g) {
		if p.Delayed > 0 {
			retried = true
			must(a.admin.RetryNow(a.ctx, g.name, a.name, p.Partition, 0, math.MaxInt64))
		}
	}
	return retried
}

// finish leaves no job that holds back retention.
func (a *application) finish(r *rand.Rand) bool { return a.finishAll(pick(r, ack, reject)) }

func (a *application) finishAll(o outcome) (ran bool) {
	for _, g := range a.groups {
		// Jobs that were requeued for other groups take room until this group has skipped them.
		if a.nearLimit() || slices.ContainsFunc(g.jobs, func(j *job) bool { return j.waits() || j.may(unscanned) }) {
			a.retryNow(g)
			ran = a.runJobs(g, always(o)) || ran
		}
	}
	return ran
}
