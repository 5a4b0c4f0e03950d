//go:build !linux || poll_opt

package wake

import (
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"
)

// CanWait is true if Await itself waits for events, instead of leaving that to gnet.
const CanWait = false

// checkEpoll has nothing to check, because this build does not use the epoll descriptor.
func checkEpoll(any, int) error { return nil }

// poll leaves the waiting to gnet.
func (w *Waker) poll(gnet.EventLoop, time.Duration) bool { return true }

// pollFor waits until a descriptor is ready, or for the timeout in whole milliseconds.
func pollFor(fds []unix.PollFd, timeout time.Duration) {
	_, _ = unix.Poll(fds, int((timeout + time.Millisecond - 1).Milliseconds()))
}

// pollIdle leaves the waiting to gnet.
func (w *Waker) pollIdle(gnet.EventLoop) {}

// This build never lends a loop, so it never waits for an inline turn.
func futexWait(*atomic.Uint32, uint32) {}
func futexWake(*atomic.Uint32)         {}
