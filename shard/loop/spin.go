package loop

import "github.com/pulsemq/pulsemq/ring"

// Spin says how an idle shard waits for work. A shard should spin only if it has its own CPU and
// another is free for the kernel workers that perform its writes.
type Spin uint8

const (
	// SpinNever parks at once. Other threads then run short turns inline instead of waking the
	// shard.
	SpinNever Spin = iota
	// SpinAdaptive spins for up to ring.SpinMax, as long as spinning finds work.
	SpinAdaptive
	// SpinAlways never parks.
	SpinAlways
)

// spinForWork polls for work, and reports whether a turn is due. It starts at the given monotonic
// time, and the timeout is the time until the next timer.
func (l *Loop) spinForWork(start, timeout int64) bool {
	limit := int64(l.spinner.Time())
	if l.spin == SpinAlways {
		// Take turns regularly, because hasInput does not see requests for snapshots or transfers.
		limit, timeout = int64(ring.SpinMax), min(timeout, int64(ring.SpinMax))
	}
	for now := start; now-start < min(limit, timeout); now = l.clock.Monotonic() {
		if l.hasInput() || l.driver.Pending() > 0 && l.reap() {
			l.spinner.Succeeded()
			return true
		}
		l.yield.Idle(now, parkBusyMax)
	}
	return limit >= timeout
}
