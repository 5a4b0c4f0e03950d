package pulsemq

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
)

// handlerCall is the context of one handler call. It lets the call find the sends that were started with it.
type handlerCall struct {
	context.Context
	sends atomic.Pointer[callSends] // nil until the first send; handlerReturned after the call
}

type handlerCallKey struct{}

func (c *handlerCall) Value(key any) any {
	if _, ok := key.(handlerCallKey); ok {
		return c
	}
	return c.Context.Value(key)
}

// handlerReturned marks a call that takes no more sends.
var handlerReturned = &callSends{returned: true}

// end records that the handler has returned. The result is nil if it has sent nothing.
func (c *handlerCall) end() *callSends { return c.sends.Swap(handlerReturned) }

// callSends counts the sends of a handler call. Each takes room in its producer's buffer, which bounds the number of calls
// that wait for their sends.
type callSends struct {
	mu       sync.Mutex
	pending  int
	returned bool
	failure  sendFailure
	then     func(sendFailure) // set when the handler returns
}

// sendFailure describes the failed sends whose error nobody has received. Its zero value means that there are none.
type sendFailure struct {
	producer *Producer // of the first one
	topic    string
	messages int
	err      error
}

// asError returns the handler's error for the failure.
func (f sendFailure) asError() error {
	return fmt.Errorf("a message that the handler sent to topic %q was not stored: %w", f.topic, f.err)
}

// leaveToProducer has the next Flush or Close report a failure that can't become the result of its call.
func (f sendFailure) leaveToProducer() {
	if f.err != nil {
		f.producer.failedUnobserved(f.topic, f.messages, f.err)
	}
}

// beginSend adds a send to the running handler call of ctx. It returns nil if there is none.
func beginSend(ctx context.Context) *callSends {
	c, _ := ctx.Value(handlerCallKey{}).(*handlerCall)
	if c == nil {
		return nil
	}
	if c.sends.Load() == nil {
		c.sends.CompareAndSwap(nil, new(callSends))
	}
	s := c.sends.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.returned {
		return nil
	}
	s.pending++
	return s
}

// fail records the failure of a pending send without a callback.
func (s *callSends) fail(p *Producer, topic string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure.err == nil {
		s.failure = sendFailure{producer: p, topic: topic, err: err}
	}
	s.failure.messages++
}

// endSend records that a send has its result. It does nothing if s is nil.
func (s *callSends) endSend() {
	if s == nil {
		return
	}
	s.mu.Lock()
	s.pending--
	last := s.returned && s.pending == 0
	s.mu.Unlock()
	if last {
		s.then(s.failure)
	}
}

// succeeded reports whether all sends have ended without a failure. If so, the call takes no more.
func (s *callSends) succeeded() bool {
	if s == nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.returned = s.pending == 0 && s.failure.err == nil
	return s.returned
}

// whenEnded calls then once all sends have ended, possibly before it returns. then must not block, because it may run on a
// producer's goroutine. It does nothing if s is nil.
func (s *callSends) whenEnded(then func(sendFailure)) {
	if s == nil {
		return
	}
	s.mu.Lock()
	s.returned, s.then = true, then
	ended := s.pending == 0
	s.mu.Unlock()
	if ended {
		then(s.failure)
	}
}
