//go:build !poll_opt

package wake

import (
	"reflect"
	"time"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"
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
