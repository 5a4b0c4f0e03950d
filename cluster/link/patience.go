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
	timeout       time.Duration
	until         int64 // monotonic
	repeatsUntil  int64 // monotonic, until when another long gap counts as a repeat
	unsteadyUntil int64 // monotonic, the end of the calm period after the last repeat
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
	p.timeout = min(max(p.at(now), 2*gap), core.FailureTimeoutMax)
	p.until = max(p.unsteadyUntil, now+int64(calmAfterGap))
}

// at returns the raised timeout, or 0 after a calm period.
func (p *patience) at(now int64) time.Duration {
	if now >= p.until {
		return 0
	}
	return p.timeout
}
