//go:build !poll_opt

package netio

import (
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/netio/wake"
)

// setReadEvents enables or disables the socket's read filter in the loop's kqueue. gnet has no API for this.
func (s *socket) setReadEvents(reads bool) {
	if s.closed {
		return
	}
	change := unix.Kevent_t{Ident: uint64(s.events.Fd()), Filter: unix.EVFILT_READ, Flags: unix.EV_DISABLE}
	if reads {
		change.Flags = unix.EV_ENABLE
	}
	// This fails if the loop is closing the socket.
	_, _ = unix.Kevent(wake.PollerOf(s.loop.events), []unix.Kevent_t{change}, nil, nil)
}
