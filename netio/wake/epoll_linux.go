//go:build !poll_opt

package wake

import (
	"errors"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/ring/blocking"
)

// CanWait is true if Await itself waits for events, instead of leaving that to gnet.
const CanWait = true

// checkEpoll verifies that PollerOf finds the epoll instance in which the loop has registered
// socket. Only that instance refuses to add the socket again.
func checkEpoll(loop any, socket int) error {
	if unix.EpollCtl(PollerOf(loop), unix.EPOLL_CTL_ADD, socket, &unix.EpollEvent{}) != unix.EEXIST {
		return errors.New("cannot find the event loop's epoll descriptor in this version of " +
			"github.com/panjf2000/gnet; build PulseMQ with the version that its go.mod requires")
	}
	return nil
}

// Epoll returns the loop's epoll descriptor. Enroll has verified it.
func (w *Waker) Epoll(loop gnet.EventLoop) int {
	if w.epoll == 0 {
		w.epoll = PollerOf(loop)
	}
	return w.epoll
}

// poll reports whether the loop gets an event within wait. It does not consume the event.
func (w *Waker) poll(loop gnet.EventLoop, wait time.Duration) bool {
	fds := [1]unix.PollFd{{Fd: int32(w.Epoll(loop)), Events: unix.POLLIN}}
	limit := unix.NsecToTimespec(int64(wait))
	n, _ := unix.Ppoll(fds[:], &limit, nil)
	return n > 0
}

// pollFor waits until a descriptor is ready, the timeout has passed or a signal arrives.
func pollFor(fds []unix.PollFd, timeout time.Duration) {
	limit := unix.NsecToTimespec(int64(timeout))
	_, _ = unix.Ppoll(fds, &limit, nil)
}

// pollIdle is like poll without a limit, but releases the thread's P at once.
func (w *Waker) pollIdle(loop gnet.EventLoop) {
	w.pollFD = unix.PollFd{Fd: int32(w.Epoll(loop)), Events: unix.POLLIN}
	_ = blocking.Syscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&w.pollFD)), 1, 0, 0, 0, 0)
}

// These are FUTEX_WAIT_PRIVATE and FUTEX_WAKE_PRIVATE.
const (
	futexOpWait = 128
	futexOpWake = 129
)

// futexWait blocks until futexWake is called, if word has the given value. It may return early.
func futexWait(word *atomic.Uint32, value uint32) {
	_, _, _ = unix.Syscall6(unix.SYS_FUTEX, uintptr(unsafe.Pointer(word)), futexOpWait, uintptr(value), 0, 0, 0)
}

// futexWake wakes the thread that waits for word to change.
func futexWake(word *atomic.Uint32) {
	_, _, _ = unix.Syscall(unix.SYS_FUTEX, uintptr(unsafe.Pointer(word)), futexOpWake, 1)
}
