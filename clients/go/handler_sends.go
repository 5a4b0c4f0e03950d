package pulsemq

import (
	"context"
	"fmt"
	"sync/atomic"
)

// handlerCall is the context of one handler call. It lets the call find the sends that were started with it.
type handlerCall struct {
	context.Context
	prepared *callSends                // set before a call that is likely to send, which saves two atomic writes
	sends    atomic.Pointer[callSends] // otherwise, nil until the first send, and handlerReturned after the call
}

type handlerCallKey struct{}

func (c *handlerCall) Value(key any) any {
	if _, ok := key.(handlerCallKey); ok {
		return c
	}
	return c.Context.Value(key)
}

// handlerReturned marks a call that takes no more sends.
var handlerReturned = new(callSends)

// end records that the handler has returned. If the result is nil, it has sent nothing.
func (c *handlerCall) end() *callSends {
	if c.prepared != nil {
		return c.prepared
	}
	return c.sends.Swap(handlerReturned)
}

// callSends counts the sends of a handler call. Each takes room in its producer's buffer, which bounds the number of calls
// that wait for their sends.
type callSends struct {
	state   atomic.Int64                // the number of pending sends, plus sendsClosed
	failure atomic.Pointer[sendFailure] // nil unless a send has failed, and nobody has received its error
	waiter  sendsWaiter                 // set when the handler returns
	records callRecords                 // of a group's call, so that all calls of a loop can share a waiter
	ticket  uint64                      // of a group's call; see waitingCalls
}

// sendsWaiter is told when all sends of some calls have ended. It must not block, because it may run on a producer's
// goroutine. It must be comparable, and must not keep the slice.
type sendsWaiter interface{ sendsEnded(calls []*callSends) }

// noWaiter stands in for calls that have already failed.
type noWaiter struct{}

func (noWaiter) sendsEnded(calls []*callSends) {
	for _, sends := range calls {
		sends.leaveToProducer()
	}
}

// endedCalls collects the calls whose last sends were in one batch, so that a group takes its lock once for many of them.
type endedCalls []*callSends

// endedCallsMax limits how long a group holds its lock.
const endedCallsMax = 256

// endSend is like [callSends.endSend], but the call's waiter may be told as late as the next report.
func (e *endedCalls) endSend(s *callSends) {
	if !s.countDown() {
		return
	}
	if n := len(*e); n == endedCallsMax || n > 0 && (*e)[0].waiter != s.waiter {
		e.report()
	}
	*e = append(*e, s)
}

func (e *endedCalls) report() {
	if calls := *e; len(calls) > 0 {
		calls[0].waiter.sendsEnded(calls)
		clear(calls)
		*e = calls[:0]
	}
}

// sendsClosed is set in a call's state when it takes no more sends.
const sendsClosed = 1 << 62

// sendFailure describes a call's first failed send, and counts all of them.
type sendFailure struct {
	producer *Producer
	topic    string
	err      error
	messages atomic.Int64
}

// beginSend adds a send to the running handler call of ctx. It returns nil if there is none.
func beginSend(ctx context.Context) *callSends {
	c, direct := ctx.(*handlerCall)
	if !direct {
		c, _ = ctx.Value(handlerCallKey{}).(*handlerCall)
	}
	if c == nil {
		return nil
	}
	s := c.prepared
	if s == nil {
		if c.sends.Load() == nil {
			c.sends.CompareAndSwap(nil, new(callSends))
		}
		s = c.sends.Load()
	}
	for s != handlerReturned {
		state := s.state.Load()
		if state&sendsClosed != 0 {
			break
		}
		if s.state.CompareAndSwap(state, state+1) {
			return s
		}
	}
	return nil
}

// fail records the failure of a pending send without a callback.
func (s *callSends) fail(p *Producer, topic string, err error) {
	if s.failure.Load() == nil {
		s.failure.CompareAndSwap(nil, &sendFailure{producer: p, topic: topic, err: err})
	}
	s.failure.Load().messages.Add(1)
}

// abandon keeps a send in its call after the handler has stopped waiting for it. The producer's buffer bounds these goroutines.
func (s *callSends) abandon(p *Producer, topic string, w *sendWait) {
	if s == nil {
		return
	}
	s.state.Add(1)
	go func() {
		if <-w.done; w.err != nil {
			s.fail(p, topic, w.err)
		}
		s.endSend()
	}()
}

// endSend records that a send has its result. It does nothing if s is nil.
func (s *callSends) endSend() {
	if s.countDown() {
		s.waiter.sendsEnded([]*callSends{s})
	}
}

// countDown ends a send, and reports whether it was the last one of a call that has returned.
func (s *callSends) countDown() bool { return s != nil && s.state.Add(-1) == sendsClosed }

func (s *callSends) hasFailed() bool { return s.failure.Load() != nil }

// succeeded reports whether all sends have ended without a failure. If so, the call takes no more.
func (s *callSends) succeeded() bool {
	return s == nil || s.state.Load() == 0 && s.state.CompareAndSwap(0, sendsClosed) && !s.hasFailed()
}

// whenEnded tells a waiter once all sends have ended, possibly before it returns. It does nothing if s is nil.
func (s *callSends) whenEnded(waiter sendsWaiter) {
	if s == nil {
		return
	}
	if s.waiter = waiter; s.state.Or(sendsClosed)&^sendsClosed == 0 {
		waiter.sendsEnded([]*callSends{s})
	}
}

// err returns the handler's error for the failed sends, or nil if there are none.
func (s *callSends) err() error {
	if f := s.failure.Load(); f != nil {
		return fmt.Errorf("a message that the handler sent to topic %q was not stored: %w", f.topic, f.err)
	}
	return nil
}

// leaveToProducer has the next Flush or Close report any failure, because it can't become the result of the call.
func (s *callSends) leaveToProducer() {
	if f := s.failure.Load(); f != nil {
		f.producer.failedUnobserved(f.topic, int(f.messages.Load()), f.err)
	}
}
