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

// Epoll is the descriptor of the loop's epoll, which gnet does not export (ADR 5).
func (w *Wake) Epoll(loop gnet.EventLoop) int {
	if w.epoll == 0 {
		poller := reflect.ValueOf(loop).Elem().FieldByName("poller")
		w.epoll = int(poller.Elem().FieldByName("fd").Int())
	}
	return w.epoll
}

// poll says whether the loop has an event within some time, and takes none.
func (w *Wake) poll(loop gnet.EventLoop, wait time.Duration) bool {
	fds := [1]unix.PollFd{{Fd: int32(w.Epoll(loop)), Events: unix.POLLIN}}
	n, _ := unix.Poll(fds[:], int(wait.Milliseconds())) // after a signal gnet's own wait follows
	return n > 0
}

// Sleep is Wait for a loop that expects nothing soon, and costs less than gnet's own wait then. It
// has no bound: a task that gnet has found already waits for the next event.
func (w *Wake) Sleep(loop gnet.EventLoop) {
	w.polled = unix.PollFd{Fd: int32(w.Epoll(loop)), Events: unix.POLLIN}
	_ = blocking.Syscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&w.polled)), 1, 0, 0, 0, 0)
}
