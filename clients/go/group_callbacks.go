package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
)

// callbacks runs the application's rebalance callbacks in order, on a goroutine that exists only
// while there is one to run. The application may therefore call the consumer while holding a lock
// that a callback takes. A callback that hangs blocks rebalancing, but not heartbeats or Close. The
// number of partitions bounds the backlog: each is assigned, revoked or lost once.
type callbacks struct {
	mu      sync.Mutex
	waiting []func()
	running bool
}

// add queues f. The returned channel is closed after f has run.
func (c *callbacks) add(f func()) <-chan struct{} {
	over := make(chan struct{})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = append(c.waiting, func() {
		defer close(over)
		f()
	})
	if !c.running {
		c.running = true
		go c.run()
	}
	return over
}

func (c *callbacks) run() {
	for {
		c.mu.Lock()
		if len(c.waiting) == 0 {
			c.running = false
			c.mu.Unlock()
			return
		}
		next := c.waiting[0]
		c.waiting = c.waiting[1:]
		c.mu.Unlock()
		next()
	}
}

// idle waits until no callback is running or queued. It returns false if ctx ends first.
func (c *callbacks) idle(ctx context.Context) bool {
	c.mu.Lock()
	running := c.running
	c.mu.Unlock()
	return !running || waitFor(ctx, c.add(func() {})) == nil
}

// isCaller reports whether it is called from a callback.
func (c *callbacks) isCaller() bool {
	c.mu.Lock()
	running := c.running
	c.mu.Unlock()
	return running && calledFrom("(*callbacks).run")
}

// rebalance holds the callbacks for one kind of assignment change.
type rebalance struct {
	plain func([]GroupPartition)
	hook  func(context.Context, *GroupConsumer, []GroupPartition)
}

var errCallbackExited = errors.New("the callback ended its goroutine")

// runAssigned runs the callbacks for new partitions in the background, and ends the member if one fails. The returned
// channel is closed when they have finished.
func (g *GroupConsumer) runAssigned(ctx context.Context, positions []GroupPartition) <-chan struct{} {
	assigned, prepare := g.config.assigned, g.config.prepare
	if assigned.isEmpty() && prepare == nil {
		return closedSignal
	}
	return g.callbacks.add(func() {
		err := errCallbackExited
		defer func() {
			if err != nil {
				g.failUnlessDone(ctx, callbackError(g.group, err))
			}
		}()
		defer g.failOnPanic("a rebalance callback", &err)
		if assigned.call(ctx, g, positions); prepare == nil {
			err = nil
			return
		}
		err = prepare(ctx, g, positions)
	})
}

// callbackError wraps a callback's error, unless a loop would then take it for its own end or for a temporary fault.
func callbackError(group string, err error) error {
	if errors.Is(err, ErrClosed) || errors.Is(err, ErrEndOfLog) || loopContinues(err) {
		err = errors.New(err.Error())
	}
	return fmt.Errorf("pulsemq: group %q: the callback for assigned partitions failed: %w", group, err)
}

func (r rebalance) isEmpty() bool { return r.plain == nil && r.hook == nil }

func (r rebalance) call(ctx context.Context, g *GroupConsumer, positions []GroupPartition) {
	if r.plain != nil {
		r.plain(positions)
	}
	if r.hook != nil {
		r.hook(ctx, g, positions)
	}
}

// runCallback runs a callback for revoked or lost partitions in the background. The returned channel is closed
// when it has finished.
func (g *GroupConsumer) runCallback(ctx context.Context, about rebalance,
	positions []GroupPartition) <-chan struct{} {
	if about.isEmpty() || len(positions) == 0 {
		return closedSignal
	}
	return g.callbacks.add(func() {
		defer g.reader.client.config.logPanic("a rebalance callback")
		about.call(ctx, g, positions)
	})
}

// closedSignal is a channel that is already closed.
var closedSignal = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// calledFrom reports whether the given method of this package is on the call stack. Code that waits
// for the application uses it to avoid waiting for its own caller.
func calledFrom(method string) bool {
	pcs := make([]uintptr, 64)
	for skip := 2; ; skip += len(pcs) {
		n := runtime.Callers(skip, pcs)
		frames := runtime.CallersFrames(pcs[:n])
		for {
			frame, more := frames.Next()
			if strings.HasSuffix(frame.Function, "clients/go."+method) {
				return true
			}
			if !more {
				break
			}
		}
		if n < len(pcs) {
			return false
		}
	}
}
