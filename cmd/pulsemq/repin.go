package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/pulsemq/pulsemq/ring/thread"
)

// repinEvery is how often the broker checks the CPUs of its pinned threads. The kernel doesn't announce a change.
const repinEvery = 5 * time.Second

// keepPinned pins the threads again whenever the kernel resets their CPUs, until ctx ends.
func (l layout) keepPinned(ctx context.Context, log *slog.Logger) {
	if l.shards == nil {
		return
	}
	ticker := time.NewTicker(repinEvery)
	defer ticker.Stop()
	for reported := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		repinned, displaced := thread.Repin()
		if repinned > 0 {
			log.Info("pinned threads to their CPUs again, after their affinity was reset", "threads", repinned)
			if l.workers != nil {
				_ = l.workers.Restore() // isolate reports the same error
			}
		}
		if displaced > reported {
			log.Warn("some pinned threads may no longer use their CPUs; restart the broker to pin them to the new ones",
				"threads", displaced)
		}
		reported = displaced
	}
}
