//go:build !poll_opt

package netio

import (
	"golang.org/x/sys/unix"
)

// setReadEvents enables or disables the socket's read events in the loop's epoll. gnet has no API
// for this and does not export its epoll descriptor (ADR 8). TestPauseStopsReading fails if a gnet
// version moves that descriptor.
func (s *socket) setReadEvents(reads bool) {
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
	// This fails if the loop is closing the socket.
	_ = unix.EpollCtl(s.loop.wake.Epoll(s.loop.events), unix.EPOLL_CTL_MOD, s.events.Fd(), &event)
}
