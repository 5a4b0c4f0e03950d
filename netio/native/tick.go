package native

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// Tick handles deadlines, shutdown and slow readers.
func (s *session) Tick() {
	switch s.reactor.Phase() {
	case netio.Closing:
		s.end(0, errShuttingDown)
	case netio.Draining:
		if !s.drained { // a phase change rather than a timer tick, so skip deadlines
			s.drain()
			return
		}
	}
	switch s.state {
	case stateHandshake:
		s.tickHandshake()
	case stateOpen:
		s.tickOpen()
	}
	if waiting, slow := s.conn.Slow(); slow {
		s.end(0, netio.LimitError(proto.CodeSlowConsumer, s.reactor.settings.SendBufferMax,
			"%d bytes are waiting to be sent, but the client has stopped reading; read faster or request less", waiting))
	}
	if s.state == stateOpen {
		s.balanceWindow()
		s.expireDelayed()
		s.checkConfirmation()
		s.checkWatch()
	}
	if s.conn.TrimDue() {
		s.trim()
	}
}

func (s *session) tickHandshake() {
	timeout := s.reactor.settings.HandshakeTimeout
	if s.reactor.Uptime()-s.opened >= timeout {
		s.end(0,
			proto.CodeHandshakeRequired.Errorf("the client did not send HELLO within %v", time.Duration(timeout)))
	}
}

func (s *session) tickOpen() {
	r := s.reactor
	settings := &r.settings
	idle, quiet := s.conn.IdleTime(), s.conn.QuietTime()
	switch {
	case len(s.subscriptions) > 0 && s.conn.HasStalePolicy():
		s.end(0, errOutdated)
	case s.in.midFrame() && idle >= settings.HandshakeTimeout:
		// An unfinished request holds memory that others could use.
		s.end(0,
			proto.CodeConnectionIdle.Errorf("the client sent part of a request and then nothing for %v",
				time.Duration(idle)))
	case s.in.midFrame() && r.Uptime()-s.in.begun >= s.frameTimeout():
		// A client that trickles bytes is never idle, but holds as much memory as a stalled one.
		s.end(0,
			proto.CodeConnectionIdle.Errorf("a request of %d bytes did not arrive completely within %v: send at least %d bytes per second",
				s.in.frameBytes(), time.Duration(s.frameTimeout()), frameBytesPerSecondMin))
	case quiet >= settings.IdleTimeout:
		s.end(0, proto.CodeConnectionIdle.Errorf("nothing was received for %v",
			time.Duration(idle)))
	case idle >= settings.Keepalive && !s.pinged && !s.in.midFrame():
		s.pinged = true
		r.encode.ping = proto.PingRequest{Opaque: uint64(r.Now())}
		s.push(s.nextServerID(), &r.encode.ping)
	}
}

// progressInterval is well below the silence after which a client suspects the broker.
const progressInterval = int64(250 * time.Millisecond)

// reportProgress repeats the window while requests arrive slowly. The client can't see that its upload
// is moving once the bytes are in socket buffers, and its PINGs are stuck behind them.
func (s *session) reportProgress() {
	if now := s.reactor.Uptime(); !s.in.midFrame() {
		s.reported = now
	} else if now-s.reported >= progressInterval && s.state == stateOpen {
		s.reported = now
		s.pushWindow()
	}
}

// frameBytesPerSecondMin is the minimum average rate at which a request must arrive.
const frameBytesPerSecondMin = 4 << 10

// frameTimeout returns how long the current request may take to arrive completely.
func (s *session) frameTimeout() int64 {
	return s.reactor.settings.HandshakeTimeout +
		s.in.frameBytes()*int64(time.Second)/frameBytesPerSecondMin
}

// trim frees the memory that the session has not needed since the previous call. No budget counts it.
func (s *session) trim() {
	if s.inFlight.trim() { // these maps have at most one entry for each request in flight
		s.reserved, s.scatters = core.CompactMap(s.reserved), core.CompactMap(s.scatters)
		s.parked, s.changes = core.CompactMap(s.parked), core.CompactMap(s.changes)
		s.listing = core.CompactMap(s.listing)
	}
	s.delayed.Trim()
	for _, sub := range s.subscriptions {
		sub.changes.Trim()
		sub.credit.trim()
	}
}
