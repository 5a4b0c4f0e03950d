package loop

import (
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
)

// NewScheduler returns the disk scheduler for a node whose workers are threads.
func NewScheduler(c *core.Config, clock core.Clock) *background.Scheduler {
	return background.NewScheduler(c.Storage.QueueDelayMax, clock, sleep)
}

// sleep sleeps in the kernel. Go's timers can be a millisecond late, and the disk would idle meanwhile.
func sleep(nanos int64) {
	timeout := unix.NsecToTimeval(nanos)
	_, _ = unix.Select(0, nil, nil, nil, &timeout) // an interrupted sleep does no harm
}
