package kafka

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// What the reactor tells a session.

// Answer takes what a shard says about this connection.
func (s *session) Answer(shard core.ShardID, a *mail.Answer) {
	switch {
	case s.ended:
		s.reactor.Return(shard, a.Batches)
		return
	case a.ID&shareIDBit != 0:
		s.shareAnswer(shard, a)
		return
	case a.ID&watchIDBit != 0:
		s.watches.answer(shard, a)
		return
	}
	place, part := numberAfter(s.first, uint32(a.ID>>32)), int(uint32(a.ID))
	if place >= s.exchanges.Len() {
		s.reactor.Return(shard, a.Batches)
		return
	}
	x := *s.exchanges.At(place)
	switch {
	case x.api == apiProduce:
		s.produced(x, part, a)
		s.advance()
	case place == 0 && s.call != nil:
		s.call.answer(shard, part, a)
		s.advance()
	default:
		s.reactor.Return(shard, a.Batches)
	}
}

// Room lets on what has waited for room: for the client to read, or for a way to a shard.
func (s *session) Room() {
	if s.ended {
		return
	}
	if s.call != nil {
		s.call.resume()
	}
	s.advance()
}

// Tick looks after deadlines and a shutdown.
func (s *session) Tick() {
	if s.ended {
		return
	}
	settings, silence := &s.reactor.settings, s.conn.Silence()
	_, slow := s.conn.Slow()
	switch {
	case s.reactor.Phase() == netio.Closing:
		s.end("", nil)
		return
	case !s.greeted && !s.conn.LoggedIn() && s.reactor.Awake()-s.opened >= settings.HandshakeTimeout:
		s.end("no valid request arrived within network.handshake-timeout", nil)
		return
	case slow:
		s.end("the client is not reading its responses (network.slow-reader-timeout)", nil)
		return
	case s.conn.Paused():
	case s.in.midRequest() && silence >= settings.HandshakeTimeout:
		// An unfinished request holds memory that others could use.
		s.end("the client stopped sending in the middle of a request", nil)
		return
	case s.in.midRequest() && s.reactor.Awake()-s.in.begun >= s.in.time(settings):
		// One that sends a byte now and then is never silent, and holds as much.
		s.end("a request arrived too slowly", nil)
		return
	case silence >= idleTime && s.exchanges.Len() == 0:
		s.end("", nil)
		return
	}
	if s.call != nil {
		s.releaseJoin()
		s.call.resume()
	}
	s.advance() // the client may have read what requests waited for
	if silence >= restTime {
		s.exchanges.Rest()
	}
}

// idleTime is the silence after which a connection is closed. Clients of Kafka send no pings and
// expect that their own limit, 9 minutes by default, comes first.
const idleTime = int64(10 * time.Minute)

// Busy says whether the session owes an answer. A rebalance may take minutes, which no shutdown
// waits for.
func (s *session) Busy() bool {
	if s.exchanges.Len() == 0 {
		return false
	}
	first := (*s.exchanges.Front()).api
	return first != apiJoinGroup && first != apiSyncGroup
}

// Lost gives back what the session holds.
func (s *session) Lost() {
	s.drop()
	if s.producing {
		s.reactor.Stats.Producers--
	}
	if s.consuming {
		s.reactor.Stats.Consumers--
	}
}
