package native

import (
	"github.com/pulsemq/pulsemq/proto"
)

// widen enlarges a window of which more than half is needed. A client that has to wait for
// its window needs as much, with what it has sent or with the next request alone.
func (s *session) widen(needed int64) {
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

// widenBesidePoll makes room for a largest batch beside a request that stays unanswered for
// seconds. A batch above the window would wait that long to be alone, and all that the client sends
// behind it. Members may never send one, so they get half of the budget at most.
func (s *session) widenBesidePoll() {
	r := s.reactor
	if want := int64(r.settings.BatchBytesMax) + windowBytesMin; s.window.granted < want &&
		r.windows.granted < r.windows.total/2 {
		s.widen(max(want/windowGrowth, s.window.granted/2) + 1)
	}
}

// balanceWindow takes a window back while they are scarce: from a quiet connection all but the
// smallest, from a busy one what is above the fair one.
func (s *session) balanceWindow() {
	r, w := s.reactor, &s.window
	if w.barrier != 0 {
		// One that never says that it has read of its smaller window must not keep the
		// larger one, or a few of its kind leave the others small ones.
		if r.Awake()-w.shrunk >= r.settings.HandshakeTimeout {
			s.enforceWindow()
		}
		return
	}
	if !r.windows.scarce() {
		return
	}
	keep := r.windows.fair(r.settings.WindowBytes)
	if w.bytes == 0 && s.conn.Silence() >= restTime {
		keep = windowBytesMin
	}
	if unfair(w.granted, keep) {
		s.narrow(keep)
	}
}

// narrow makes a window smaller. The client may have sent under the larger one what has
// not arrived yet; a PING behind the CREDIT says when it has read it.
func (s *session) narrow(bytes int64) {
	s.window.granted = bytes
	s.pushWindow()
	s.window.barrier, s.window.shrunk = s.nextServerID(), s.reactor.Awake()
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

// enforceWindow makes a smaller window binding once the client has read of it.
func (s *session) enforceWindow() {
	s.window.barrier = 0
	s.reactor.windows.change(s.window.enforced, s.window.granted)
	s.window.enforced = s.window.granted
	s.reactor.countWindows()
}
