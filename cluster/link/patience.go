package link

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// calmAfterGap is how long a gap between a node's beats keeps its timeout raised.
	calmAfterGap = time.Minute

	// calmAfterRepeats applies instead if two gaps within this time have exceeded the normal timeout.
	calmAfterRepeats = 10 * time.Minute
)

// patience raises the timeout for a node that has recently been silent and then continued. The
// timeout becomes twice the longest gap, so a gap that comes close to a false alarm already counts.
type patience struct {
	longest raise
	// next is for the longest gap since then. It takes over when longest expires.
	next raise

	repeatsUntil  int64 // monotonic, until when another long gap counts as a repeat
	unsteadyUntil int64 // monotonic, the end of the calm period after the last repeat
}

// raise is a raised timeout that expires.
type raise struct {
	timeout time.Duration
	until   int64 // monotonic
}

func (r raise) at(now int64) time.Duration {
	if now >= r.until {
		return 0
	}
	return r.timeout
}

// learn records a gap that has just ended. normal is the timeout without patience.
func (p *patience) learn(gap, normal time.Duration, now int64) {
	if 2*gap <= normal {
		return
	}
	if gap >= normal {
		if now < p.repeatsUntil {
			p.unsteadyUntil = now + int64(calmAfterRepeats)
		}
		p.repeatsUntil = now + int64(calmAfterRepeats)
	}
	if p.longest.at(now) == 0 {
		p.longest, p.next = p.next, raise{}
	}
	latest := raise{min(2*gap, core.FailureTimeoutMax), now + int64(calmAfterGap)}
	switch {
	case latest.timeout >= p.longest.at(now):
		p.longest, p.next = latest, raise{}
	case latest.timeout >= p.next.at(now):
		p.next = latest
	}
	p.longest.until = max(p.longest.until, p.unsteadyUntil)
}

// at returns the raised timeout, or 0 after a calm period.
func (p *patience) at(now int64) time.Duration { return max(p.longest.at(now), p.next.at(now)) }
