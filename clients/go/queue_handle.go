package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Handle calls a handler for each job, running up to [QueueConcurrency] at a time. When ctx is done
// or the consumer is closed, it waits for the running handlers and returns.
//
// If the handler returns nil, the job is acked. If it returns an error, the job is retried, or
// dead-lettered after its final attempt, with the error as the reason. Wrap the error with
// [RetryAfter] to set the delay, or with [Rejected] to skip retries. Return [Snooze] to postpone
// the job without using an attempt. The handler may also settle the job itself. If the lease is
// lost, the handler's context is canceled, and context.Cause returns the reason.
//
// A call includes the messages that it passes to [Producer.SendAsync] with the handler's context. The next call starts at
// once, but the job is acked only when those sends have ended. If one without a callback fails, the job is retried.
//
// A temporary error, such as a revoked permission, goes to [QueueOnError] and the log, and the worker resumes by itself.
// Handle returns nil if the consumer was closed, and the error of ctx when ctx is done. Any other error means
// that the worker has stopped and is leaving its group. A panic in the handler is logged, and fails the job
// with a reason that includes the stack trace.
func (q *QueueConsumer) Handle(ctx context.Context,
	handle func(context.Context, *QueueMessage) error) error {
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return nil
	}
	q.handling.Add(1)
	q.handlers++
	q.mu.Unlock()
	defer q.handling.Done()
	rests := sync.OnceFunc(func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.handlers--
	})
	defer rests()
	q.giveBackLeft()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	lasting := context.WithoutCancel(ctx) // so that started jobs can finish
	var workers sync.WaitGroup            // includes the calls that wait for their sends
	for range q.config.concurrency {
		keepRunning(&workers, func() {
			for {
				m, err := q.Poll(ctx)
				switch {
				case loopContinues(err):
					q.mu.Lock()
					q.report(nil, err)
					q.mu.Unlock()
				case err != nil:
					cancel(err) // the first error becomes the cause
					rests()
					for m := q.remaining(); m != nil; m = q.remaining() {
						m.handle(lasting, &workers, handle)
					}
					return
				default:
					m.handle(lasting, &workers, handle)
				}
			}
		})
	}
	workers.Wait()
	if err := context.Cause(ctx); !errors.Is(err, ErrClosed) {
		return err
	}
	return nil
}

// keepRunning runs a loop on a new goroutine, and on another one whenever a handler has ended that goroutine.
func keepRunning(workers *sync.WaitGroup, loop func()) {
	workers.Go(func() {
		returned := false
		defer func() {
			if !returned {
				keepRunning(workers, loop)
			}
		}()
		loop()
		returned = true
	})
}

// remaining returns a message that QueueAtMostOnce has already acknowledged, which no other
// consumer will get, or nil.
func (q *QueueConsumer) remaining() *QueueMessage {
	if !q.config.atMostOnce {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.some.waitWhile(q.over, &q.mu, func() bool { return len(q.acked) == 0 && q.acking > 0 })
	return q.next()
}

// handle runs the handler for one message.
func (m *QueueMessage) handle(ctx context.Context, running *sync.WaitGroup,
	handle func(context.Context, *QueueMessage) error) {
	call := &handlerCall{Context: ctx}
	if m.consumer.config.atMostOnce {
		call.end() // the job is already acked, so failed sends are left to their producer
	}
	ctx, cancel := context.WithCancelCause(call)
	defer cancel(nil)
	m.consumer.mu.Lock()
	m.ended = cancel
	atomic.StoreInt32(&m.inHandler, 1)
	if m.lost != nil {
		cancel(m.lost)
	}
	m.consumer.mu.Unlock()
	err := errHandlerExited
	defer func() { m.handlerEnded(err, call.end(), running) }()
	err = m.process(ctx, handle)
}

// handlerEnded settles the message according to its handler's result.
func (m *QueueMessage) handlerEnded(err error, sends *callSends, running *sync.WaitGroup) {
	if atomic.SwapInt32(&m.inHandler, 0) == 0 {
		m.consumer.freeHungSlot()
	}
	if m.consumer.config.atMostOnce {
		m.consumer.mu.Lock()
		m.consumer.pace.handled(m, time.Now())
		m.consumer.mu.Unlock()
		return
	}
	switch {
	case err != nil:
		m.failed(err)
		sends.whenEnded(noWaiter{})
	case sends.succeeded():
		m.settleBy(proto.SettlementAck, 0, "")
	default:
		m.awaitSends(sends, running)
	}
}

// awaitSends keeps the job's lease until its handler's sends have ended. It doesn't wait for that.
func (m *QueueMessage) awaitSends(sends *callSends, running *sync.WaitGroup) {
	q := m.consumer
	q.mu.Lock()
	q.awaiting++
	if _, held := m.lease.held[m]; held {
		m.awaitedAt = m.lease
		m.awaitedAt.awaiting++
		q.pace.handled(m, time.Now())
		m.lease.change()
		q.grantWithheld()
	}
	q.mu.Unlock()
	running.Add(1)
	sends.whenEnded(&waitingJob{m, running})
}

// waitingJob is a job whose handler has returned before its sends have ended.
type waitingJob struct {
	message *QueueMessage
	running *sync.WaitGroup
}

// sendsEnded settles the job according to the sends of its only call.
func (w *waitingJob) sendsEnded(calls []*callSends) {
	defer w.running.Done()
	m, q, sends := w.message, w.message.consumer, calls[0]
	q.mu.Lock()
	if m.awaitedAt != nil {
		m.awaitedAt.awaiting--
	}
	q.mu.Unlock()
	if err := sends.err(); err == nil {
		m.settleBy(proto.SettlementAck, 0, "")
	} else if !m.settleBy(proto.SettlementNack, 0, err.Error()) {
		sends.leaveToProducer()
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.awaiting--; q.closed {
		q.some.fire()
	}
}

// failed settles the message according to its handler's error.
func (m *QueueMessage) failed(err error) {
	var rejected *rejection
	var later *retry
	var snoozed snooze
	switch {
	case errors.As(err, &rejected):
		m.settleBy(proto.SettlementReject, 0, err.Error())
	case errors.As(err, &snoozed):
		m.settleBy(proto.SettlementRelease,
			min(max(time.Duration(snoozed), time.Millisecond), nackDelayMax), "")
	case errors.As(err, &later):
		m.settleBy(proto.SettlementNack, min(max(later.after, 0), nackDelayMax), err.Error())
	default:
		m.settleBy(proto.SettlementNack, 0, failureReason(err))
	}
}

// freeHungSlot asks for jobs again, because a handler that outlasted the handle timeout has returned.
func (q *QueueConsumer) freeHungSlot() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.hung--
	for l := range q.all {
		l.change()
	}
}

// Rejected wraps err so that [QueueConsumer.Handle] dead-letters the job without retrying it.
func Rejected(err error) error { return &rejection{err} }

type rejection struct{ err error }

func (r *rejection) Error() string { return fmt.Sprint(r.err) }
func (r *rejection) Unwrap() error { return r.err }

// RetryAfter wraps err so that [QueueConsumer.Handle] retries the job after the given delay. A
// delay of 0 or less uses the configured queue.backoff.ms. Delays are capped at 7 days.
func RetryAfter(delay time.Duration, err error) error { return &retry{delay, err} }

type retry struct {
	after time.Duration
	err   error
}

func (r *retry) Error() string { return fmt.Sprint(r.err) }
func (r *retry) Unwrap() error { return r.err }

// Snooze returns an error that makes [QueueConsumer.Handle] postpone the job by d without using an
// attempt. d is limited to the range from 1 ms to 7 days. See [QueueMessage.Snooze].
func Snooze(d time.Duration) error { return snooze(d) }

type snooze time.Duration

func (s snooze) Error() string { return "snoozed for " + time.Duration(s).String() }
