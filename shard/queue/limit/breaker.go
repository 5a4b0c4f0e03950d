package limit

import "github.com/pulsemq/pulsemq/core"

// breaker is a circuit breaker. Closed, it judges outcomes a sample at a time. Open, it allows
// nothing for its pause; after that it is half open, and the next outcome decides.
type breaker struct {
	open              bool
	judged            bool // it knows better than what partitions remember
	openedAt          int64
	succeeded, failed int // of the sample
}

// trialAt is when an open breaker becomes half open.
func (b *breaker) trialAt(c *core.QueueGroupConfig) int64 {
	return b.openedAt + int64(c.BreakerPause)
}

// inherit opens a new breaker because the one before it was open.
func (b *breaker) inherit(c *core.QueueGroupConfig, now int64) {
	if c.HasBreaker() && !b.judged {
		*b = breaker{open: true, judged: true, openedAt: now}
	}
}

func (b *breaker) count(c *core.QueueGroupConfig, now int64, succeeded, failed int) {
	if !c.HasBreaker() || b.open && now < b.trialAt(c) {
		return // those of deliveries from before it opened
	}
	b.succeeded += succeeded
	b.failed += failed
	if all := b.succeeded + b.failed; all >= c.BreakerDeliveries || b.open && all > 0 {
		*b = breaker{open: 100*b.failed >= c.BreakerPercent*all, judged: true, openedAt: now}
	}
}
