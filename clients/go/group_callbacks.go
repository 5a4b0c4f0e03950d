package pulsemq

import (
	"context"
	"runtime"
	"strings"
	"sync"
)

// callbacks calls the application's functions about partitions, one after the other, on a goroutine
// that is there while one runs. So an application may hold a lock that such a function takes in
// whatever it calls, and one that hangs holds up partitions that come and go, but neither signs of
// life nor Close. What waits is bounded by the partitions: each is assigned, revoked or lost once.
type callbacks struct {
	mu      sync.Mutex
	waiting []func()
	running bool
}

// add has a function called behind those that wait. What it returns is closed when that is over.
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

// idle waits until no function runs or waits; false when ctx ends before.
func (c *callbacks) idle(ctx context.Context) bool {
	c.mu.Lock()
	running := c.running
	c.mu.Unlock()
	if !running {
		return true
	}
	select {
	case <-c.add(func() {}):
		return true
	case <-ctx.Done():
		return false
	}
}

// rebalance is what happens to partitions: the functions that want to know.
type rebalance struct {
	plain func([]GroupPartition)
	hook  func(context.Context, *GroupConsumer, []GroupPartition)
}

// tell calls the application in the background. What it returns is closed when that is over.
func (g *GroupConsumer) tell(ctx context.Context, about rebalance,
	places []GroupPartition) <-chan struct{} {
	if about.plain == nil && about.hook == nil || len(places) == 0 {
		return closedSignal
	}
	return g.callbacks.add(func() {
		defer g.reader.client.config.logPanic("a rebalance callback")
		if about.plain != nil {
			about.plain(places)
		}
		if about.hook != nil {
			about.hook(ctx, g, places)
		}
	})
}

// closedSignal is what nobody has to wait for.
var closedSignal = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// calledFrom says whether a method of this package is among the callers of the code that asks:
// whoever waits for the application has to know when it is the application itself that waits.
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
