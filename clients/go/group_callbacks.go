package pulsemq

import (
	"context"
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

// rebalance holds the callbacks for one kind of assignment change.
type rebalance struct {
	plain func([]GroupPartition)
	hook  func(context.Context, *GroupConsumer, []GroupPartition)
}

// runCallback runs the application's callback in the background. The returned channel is closed
// when it has finished.
func (g *GroupConsumer) runCallback(ctx context.Context, about rebalance,
	positions []GroupPartition) <-chan struct{} {
	if about.plain == nil && about.hook == nil || len(positions) == 0 {
		return closedSignal
	}
	return g.callbacks.add(func() {
		defer g.reader.client.config.logPanic("a rebalance callback")
		if about.plain != nil {
			about.plain(positions)
		}
		if about.hook != nil {
			about.hook(ctx, g, positions)
		}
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
