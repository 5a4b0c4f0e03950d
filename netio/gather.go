package netio

import (
	"math"
	"time"
)

const (
	// Under a steady load, a reactor pauses between two reads for the time in which steadyBatch requests
	// arrive, within these bounds.
	steadyBatch    = 4
	steadyPauseMin = 700 * time.Microsecond
	steadyPauseMax = 950 * time.Microsecond

	// If pauses end more than lateNormal late on average, threads are waiting for a CPU. The pause then
	// grows by stretchFactor times the excess, up to stretchMax, so that more requests share each wakeup.
	lateNormal    = 200 * time.Microsecond
	stretchFactor = 8
	stretchMax    = 2 * time.Millisecond

	// Requests then also arrive in bursts. They may be early or late by jitterFactor times the stretch.
	jitterFactor = 16

	// These rates, in requests per second, bound a steady load. Below them, too few requests would
	// share a pause. Above them, requests gather anyway while the reactor works.
	steadyRateMin = 2_000
	steadyRateMax = 50_000

	// A measurement of the request rate needs this many requests and this much time.
	baselineRequests = 256
	baselineTime     = 20 * time.Millisecond

	// steadyPeriod is how long a measurement stays valid.
	steadyPeriod = 2 * time.Second

	// steadyTolerance is the fraction by which the rate may differ from the measurement, in addition
	// to three standard deviations of random arrivals.
	steadyTolerance = 0.1

	// If each of the first lonePauses gathers only one request, a single client is waiting for responses.
	// Detecting that early keeps the pauses out of its p99.
	lonePauses = 3

	// After stallMin without a request, the rate is not judged for stallGrace. If the host has paused the
	// machine, the missing requests are about to arrive, and ending the pauses would cause more stalls.
	stallMin   = 4 * time.Millisecond
	stallGrace = 5 * time.Millisecond

	// After idleMin without a request, the rate is measured from scratch. An average over the idle time
	// could be so low that clients reach it even when the pauses slow them down.
	idleMin = 100 * time.Millisecond

	// steadyRetryMin is the first backoff after the pauses have slowed clients down. It doubles up to
	// steadyPeriod.
	steadyRetryMin = 50 * time.Millisecond
)

// steadyLoad detects requests that arrive at their own pace, however fast the broker responds. Reading
// those in batches saves wakeups and fsyncs, and costs no throughput (ADR 9).
//
// A reactor can't see whether a client waits for each response, so it experiments. It measures the
// request rate without pauses, and then pauses for as long as that rate holds.
type steadyLoad struct {
	rate     float64       // measured without pauses, per second; 0 while it is being measured
	since    time.Time     // when the measurement or the pauses began
	requests uint64        // the reactor's total at that time
	pauses   int           // since that time
	backoff  time.Duration // how much longer the current measurement lasts
	late     time.Duration // the moving average of how late pauses end

	updatedAt time.Time
	graceEnd  time.Time // zero unless the rate has yet to be judged after a stall
}

// pause returns the time between two reads. It is valid after update has returned true.
func (s *steadyLoad) pause() time.Duration {
	return min(max(time.Duration(steadyBatch/s.rate*float64(time.Second)), steadyPauseMin), steadyPauseMax) + s.stretch()
}

// resumed records how late a pause has ended. One long stall counts no more than a short one.
func (s *steadyLoad) resumed(late time.Duration) { s.late += (min(late, stretchMax) - s.late) / 32 }

// stretch returns how much longer pauses are because the CPUs are overloaded.
func (s *steadyLoad) stretch() time.Duration {
	return min(max(0, s.late-lateNormal)*stretchFactor, stretchMax)
}

// update takes the total number of requests so far, and reports whether the reactor should pause.
func (s *steadyLoad) update(now time.Time, total uint64) bool {
	elapsed, count := now.Sub(s.since), float64(total-s.requests)
	expected := s.rate * elapsed.Seconds()
	jitter := jitterFactor * s.stretch()
	margin := steadyTolerance*expected + 3*math.Sqrt(expected) + 1 + s.rate*jitter.Seconds()
	switch s.pauses++; {
	case now.Sub(s.updatedAt) >= idleMin:
		s.rate, s.late, s.updatedAt = 0, 0, now
	case s.recovering(now):
		return s.rate > 0
	case s.rate == 0:
		if count < baselineRequests || elapsed < baselineTime+2*jitter+s.backoff {
			return false
		}
		if rate := count / elapsed.Seconds(); rate >= steadyRateMin && rate <= steadyRateMax {
			s.rate = rate
		}
	case count < expected-margin, s.pauses == lonePauses && count <= lonePauses:
		s.rate, s.backoff = 0, min(max(2*s.backoff, steadyRetryMin), steadyPeriod)
	case count > expected+margin: // the additional requests may come from a client that waits
		s.rate = 0
	case elapsed >= steadyPeriod:
		s.rate, s.backoff = 0, 0
	default:
		return true
	}
	s.since, s.requests, s.pauses = now, total, 0
	return s.rate > 0
}

// recovering reports whether requests may still be catching up after a stall. Another stall doesn't
// extend that time, so a load that has become sparse is still noticed.
func (s *steadyLoad) recovering(now time.Time) bool {
	if s.graceEnd.IsZero() && now.Sub(s.updatedAt) >= stallMin+2*s.stretch() {
		s.graceEnd = now.Add(stallGrace)
	} else if !now.Before(s.graceEnd) {
		s.graceEnd = time.Time{}
	}
	s.updatedAt = now
	return !s.graceEnd.IsZero()
}
