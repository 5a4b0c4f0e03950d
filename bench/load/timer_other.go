//go:build !linux

package load

import "time"

// runtimeTimer uses Go's timers, which may fire up to a millisecond late.
type runtimeTimer struct{}

func newTimer() (timer, error) { return runtimeTimer{}, nil }

func (runtimeTimer) sleep(d time.Duration) error {
	time.Sleep(d)
	return nil
}

func (runtimeTimer) close() {}
