package limit

import "github.com/pulsemq/pulsemq/core"

// breaker is a circuit breaker. While closed, it evaluates outcomes one sample at a time. While
// open, it allows no deliveries until its pause ends. It is then half open, and the next outcome
// decides whether it closes.
type breaker struct {
	open              bool
	evaluated         bool // has its own verdict, which overrides the partitions' stored state
	openedAt          int64
	succeeded, failed int // in the current sample
}

// trialAt returns the time when an open breaker becomes half open.
func (b *breaker) trialAt(c *core.QueueGroupConfig) int64 {
	return b.openedAt + int64(c.BreakerPause)
}

// inherit opens a newly created breaker, because the group's previous breaker was open.
func (b *breaker) inherit(c *core.QueueGroupConfig, now int64) {
	if c.HasBreaker() && !b.evaluated {
		*b = breaker{open: true, evaluated: true, openedAt: now}
	}
}

func (b *breaker) count(c *core.QueueGroupConfig, now int64, succeeded, failed int) {
	if !c.HasBreaker() || b.open && now < b.trialAt(c) {
		return // ignore outcomes of deliveries from before the breaker opened
	}
	b.succeeded += succeeded
	b.failed += failed
	if all := b.succeeded + b.failed; all >= c.BreakerDeliveries || b.open && all > 0 {
		*b = breaker{open: 100*b.failed >= c.BreakerPercent*all, evaluated: true, openedAt: now}
	}
}
