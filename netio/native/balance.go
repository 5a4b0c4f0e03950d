package native

import (
	"github.com/pulsemq/pulsemq/proto"
)

// growWindow enlarges the flow control window if the client needs more than half of it. A client
// that is blocked by its window always meets that condition: its requests in flight and its next
// request don't fit together, so one of the two exceeds half of the window.
func (s *session) growWindow(needed int64) {
	w := &s.window
	if needed <= w.granted/2 || w.barrier != 0 {
		return
	}
	r := s.reactor
	larger := r.windows.larger(w.granted, needed, r.settings.WindowBytes)
	if larger == w.granted {
		return
	}
	r.windows.change(w.enforced, larger)
	w.granted, w.enforced = larger, larger
	r.countWindows()
	s.pushWindow()
}

// growWindowForPoll enlarges the window so that a maximum-size batch fits alongside a long poll. A
// batch larger than the window can be sent only when nothing else is in flight, so the batch and
// all later requests would wait seconds for the poll to end. Most group members never send such a
// batch, so the window grows only while less than half of the reactor's window budget is in use.
func (s *session) growWindowForPoll() {
	r := s.reactor
	if want := int64(r.settings.BatchBytesMax) + windowBytesMin; s.window.granted < want &&
		r.windows.granted < r.windows.total/2 {
		s.growWindow(max(want/windowGrowth, s.window.granted/2) + 1)
	}
}

// balanceWindow shrinks the connection's flow control window when the reactor's budget for all
// windows is running low. An idle connection gets the minimum, and a busy one its fair share.
func (s *session) balanceWindow() {
	r, w := s.reactor, &s.window
	if w.barrier != 0 {
		// Enforce the smaller window even if the client never confirms it. Otherwise, a few such
		// clients would leave only small windows for the others.
		if r.Uptime()-w.shrunk >= r.settings.HandshakeTimeout {
			s.enforceWindow()
		}
		return
	}
	if !r.windows.scarce() {
		return
	}
	keep := r.windows.fair(r.settings.WindowBytes)
	if w.bytes == 0 && s.conn.IdleTime() >= shrinkIdleTime {
		keep = windowBytesMin
	}
	if worthResizing(w.granted, keep) {
		s.shrinkWindow(keep)
	}
}

// shrinkWindow shrinks the window. Requests sent under the larger window may still be in transit,
// so a PING follows the CREDIT, and its response confirms that the client has seen the new size.
func (s *session) shrinkWindow(bytes int64) {
	s.window.granted = bytes
	s.pushWindow()
	s.window.barrier, s.window.shrunk = s.nextServerID(), s.reactor.Uptime()
	s.reactor.encode.ping = proto.PingRequest{}
	s.push(s.window.barrier, &s.reactor.encode.ping)
}

// pushWindow tells the client its window.
func (s *session) pushWindow() {
	r := s.reactor
	r.encode.creditPush = proto.CreditPush{
		WindowBytes:    uint64(s.window.granted),
		WindowRequests: uint32(r.settings.WindowRequests),
	}
	s.push(s.nextServerID(), &r.encode.creditPush)
}

// enforceWindow starts enforcing a smaller window once the client has seen it.
func (s *session) enforceWindow() {
	s.window.barrier = 0
	s.reactor.windows.change(s.window.enforced, s.window.granted)
	s.window.enforced = s.window.granted
	s.reactor.countWindows()
}
