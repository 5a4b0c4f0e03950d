package pulsemq

import (
	"context"
	"sync"
)

// signal wakes all goroutines waiting for a change. The caller must hold a lock.
type signal struct{ changed chan struct{} }

func (s *signal) wait() <-chan struct{} {
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

func (s *signal) fire() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// waitWhile waits until busy returns false, and reports whether that happened before ctx ended. The caller
// must hold mu, which is released between the calls of busy.
func (s *signal) waitWhile(ctx context.Context, mu *sync.Mutex, busy func() bool) bool {
	var err error
	for err == nil && busy() {
		changed := s.wait()
		mu.Unlock()
		err = waitFor(ctx, changed)
		mu.Lock()
	}
	return err == nil
}

// waitFor waits until over is closed or has an element, or until ctx ends.
func waitFor[T any](ctx context.Context, over <-chan T) error {
	select {
	case <-over:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// wakeUp wakes the receiver of a channel with capacity 1, unless a wakeup is already pending.
func wakeUp(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
