//go:build !poll_opt

package wake

import (
	"reflect"
	"time"
	"unsafe"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/ring/blocking"
)

// Epoll returns the loop's epoll descriptor, which gnet does not export (ADR 5).
func (w *Wake) Epoll(loop gnet.EventLoop) int {
	if w.epoll == 0 {
		poller := reflect.ValueOf(loop).Elem().FieldByName("poller")
		w.epoll = int(poller.Elem().FieldByName("fd").Int())
	}
	return w.epoll
}

// poll reports whether the loop gets an event within wait. It does not consume the event.
func (w *Wake) poll(loop gnet.EventLoop, wait time.Duration) bool {
	fds := [1]unix.PollFd{{Fd: int32(w.Epoll(loop)), Events: unix.POLLIN}}
	n, _ := unix.Poll(fds[:], int(wait.Milliseconds())) // if interrupted, gnet's own wait follows
	return n > 0
}

// Sleep is Wait for an idle loop, for which it is cheaper than gnet's own wait. It has no timeout,
// so a task that gnet has already noticed does not run until the next event.
func (w *Wake) Sleep(loop gnet.EventLoop) {
	w.polled = unix.PollFd{Fd: int32(w.Epoll(loop)), Events: unix.POLLIN}
	_ = blocking.Syscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&w.polled)), 1, 0, 0, 0, 0)
}
