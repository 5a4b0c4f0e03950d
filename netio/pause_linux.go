//go:build !poll_opt

package netio

import (
	"golang.org/x/sys/unix"
)

// watchReads changes what the loop's epoll reports of the socket. gnet has no call for that and
// does not export its descriptor (ADR 5); TestPause of tools/kafka fails with a version that keeps
// it elsewhere.
func (s *socket) watchReads(reads bool) {
	if s.closed {
		return
	}
	event := unix.EpollEvent{Fd: int32(s.events.Fd())}
	if reads {
		event.Events = unix.EPOLLIN | unix.EPOLLPRI
	}
	if s.Buffered() > 0 {
		event.Events |= unix.EPOLLOUT
	}
	// It fails for a socket that the loop is closing.
	_ = unix.EpollCtl(s.loop.wake.Epoll(s.loop.events), unix.EPOLL_CTL_MOD, s.events.Fd(), &event)
}
