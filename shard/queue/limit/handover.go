package limit

import "github.com/pulsemq/pulsemq/core"

// A new Limiter grants no permits during WarmUp. After a planned move, its predecessor's state ends that wait.
// Times in that state are nanoseconds from the moment at which it was taken.

// Share is what a Limiter knows about one partition.
type Share struct {
	Partition core.PartitionID
	Epoch     core.LeaderEpoch
	Number    uint64 // of its latest report
	Responded int    // permits granted for that report
	Held      int
	Wanted    int
	Inherited int // held by its former leaders
}

// State is a Limiter's state for the whole group.
type State struct {
	WarmUp, TokenWait int64

	BreakerOpen, BreakerEvaluated bool
	BreakerAge                    int64 // since it opened
	Succeeded, Failed             int
}

// HandOver returns the state for the next Limiter. The Limiter must not be used again.
func (l *Limiter) HandOver(now int64) (shares []Share, s State) {
	for _, h := range l.holders {
		share := Share{Partition: h.partition, Epoch: h.epoch, Number: h.number, Responded: h.responded,
			Held: h.held, Inherited: h.inherited}
		if h.queued || h.reserved > 0 {
			share.Wanted = h.wanted
		}
		l.unreserve(h)
		shares = append(shares, share)
	}
	b := &l.breaker
	s = State{WarmUp: max(0, l.readyAt-now), TokenWait: max(0, l.bucket.Due-now),
		BreakerOpen: b.open, BreakerEvaluated: b.evaluated, Succeeded: b.succeeded, Failed: b.failed}
	if b.open {
		s.BreakerAge = now - b.openedAt
	}
	return shares, s
}

// AdoptShares adds the previous Limiter's partitions, except where a partition has sent a newer report.
func (l *Limiter) AdoptShares(now int64, shares []Share) {
	for _, s := range shares {
		h, inherited := l.holder(s.Partition), s.Inherited
		switch {
		case s.Epoch < h.epoch:
			inherited += s.Held
		case s.Epoch > h.epoch || s.Number >= h.number:
			l.held += s.Held - h.held
			h.tookOver = h.tookOver && s.Epoch == h.epoch
			h.epoch, h.number, h.responded, h.held, h.reportedAt = s.Epoch, s.Number, s.Responded, s.Held, now
			h.wanted = max(h.wanted, s.Wanted)
			l.enqueue(h)
		}
		if inherited > 0 && !h.tookOver {
			l.held += inherited
			h.inherited, h.inheritedUntil = h.inherited+inherited, now+int64(HandoverTime)
		}
	}
}

// Adopt applies the previous Limiter's State after all of its shares. It ends the warm-up only if exact is
// set, which means that no other Limiter has served in between.
func (l *Limiter) Adopt(now int64, s State, exact bool) {
	if !exact || now >= l.readyAt {
		l.bucket.Due = max(l.bucket.Due, now+s.TokenWait)
		return
	}
	l.readyAt, l.bucket.Due = min(l.readyAt, now+s.WarmUp), now+s.TokenWait
	if l.config.HasBreaker() && (s.BreakerEvaluated || !l.breaker.evaluated) {
		l.breaker = breaker{open: s.BreakerOpen, evaluated: s.BreakerEvaluated, openedAt: now - s.BreakerAge,
			succeeded: s.Succeeded, failed: s.Failed}
	}
}
