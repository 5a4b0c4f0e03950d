package pulsemq

import (
	"context"
	"time"
)

// readBackoff slows down an application that catches ErrUnfinished and reads again. Otherwise it would fetch the same
// messages as fast as the broker responds.
type readBackoff struct {
	failures int           // ErrUnfinished errors with no message finished in between
	delay    time.Duration // for the next read
	until    time.Time     // set when that read begins
}

// slowDown counts an ErrUnfinished. The caller must hold the lock.
func (g *GroupConsumer) slowDown() {
	b := &g.atHand.backoff
	for _, p := range g.owned {
		if p.progressed {
			*b, p.progressed = readBackoff{}, false
		}
	}
	if b.failures++; b.failures > 1 {
		b.delay = g.reader.backoff.After(b.failures - 1)
	}
}

// remaining returns how much longer a read must wait.
func (b *readBackoff) remaining(now time.Time) time.Duration {
	if b.delay > 0 {
		b.delay, b.until = 0, now.Add(b.delay)
	}
	return b.until.Sub(now)
}

// awaitEvent waits until a read has something to check, for at most d.
func (g *GroupConsumer) awaitEvent(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	_ = waitFor(ctx, g.events)
}
