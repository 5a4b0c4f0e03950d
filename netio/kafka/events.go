package kafka

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file handles the reactor's calls to a session.

// HandleResponse handles a shard's response for this connection.
func (s *session) HandleResponse(shard core.ShardID, a *mail.Response) {
	switch {
	case s.ended:
		s.reactor.Return(shard, a.Batches)
		return
	case a.ID&shareIDBit != 0:
		s.shareResponse(shard, a)
		return
	case a.ID&watchIDBit != 0:
		s.watches.signal(a)
		return
	}
	index, part := numberAfter(s.first, uint32(a.ID>>32)), int(uint32(a.ID))
	if index >= s.exchanges.Len() {
		s.reactor.Return(shard, a.Batches)
		return
	}
	x := *s.exchanges.At(index)
	switch {
	case x.api == apiProduce:
		s.produced(x, part, a)
		s.advance()
	case index == 0 && s.call != nil:
		s.call.handleResponse(shard, part, a)
		s.advance()
	default:
		s.reactor.Return(shard, a.Batches)
	}
}

// Resume resumes work that was waiting for the client to read or for space in a shard's backlog.
func (s *session) Resume() {
	if s.ended {
		return
	}
	if s.call != nil {
		s.call.resume()
	}
	s.advance()
}

// Tick checks deadlines and handles shutdown.
func (s *session) Tick() {
	if s.ended {
		return
	}
	settings, idle := &s.reactor.settings, s.conn.IdleTime()
	_, slow := s.conn.Slow()
	switch {
	case s.reactor.Phase() == netio.Closing:
		s.conn.ResetOnClose() // franz-go doesn't read idle connections, and uses them when this node is back
		s.end("", nil)
		return
	case !s.sawRequest && !s.conn.LoggedIn() && s.reactor.Uptime()-s.opened >= settings.HandshakeTimeout:
		s.end("no valid request arrived within network.handshake-timeout", nil)
		return
	case slow:
		s.end("the client is not reading its responses (network.slow-reader-timeout, or less if other consumers need their memory)", nil)
		return
	case s.misrouting.confirmed():
		s.end("the client keeps sending requests that are meant for another node; its DNS cache may be out of date", nil)
		return
	case s.conn.RegainedTopic():
		// aiokafka and others drop a topic whose metadata is denied, and ask again only after 5 minutes or a disconnect.
		s.end("the client may read a topic again, and must refresh its metadata", nil)
		return
	case s.conn.Paused():
	case s.in.midRequest() && idle >= settings.HandshakeTimeout:
		// An unfinished request holds memory that others could use.
		s.end("the client stopped sending in the middle of a request", nil)
		return
	case s.in.midRequest() && s.reactor.Uptime()-s.in.begun >= s.in.timeout(settings):
		// A client that trickles bytes escapes the idle check above, but its unfinished request
		// holds memory too.
		s.end("a request arrived too slowly", nil)
		return
	case s.conn.QuietTime() >= idleTimeout && s.exchanges.Len() == 0:
		s.end("", nil)
		return
	}
	s.watches.expire()
	if s.call != nil {
		s.releaseJoin()
		s.call.resume()
	}
	s.advance() // the client may have read enough to unblock requests
	if s.conn.TrimDue() {
		s.trim()
	}
}

// trim frees the memory that the session no longer needs.
func (s *session) trim() {
	s.exchanges.Trim()
	s.sweepFirstBatches()
	s.redirects.expire(s.reactor.Uptime())
	s.share.returnDeliveries()
	s.share.trim()
}

// idleTimeout is the idle timeout of a connection. Kafka clients send no pings, and expect their
// own timeout, 9 minutes by default, to expire first.
const idleTimeout = int64(10 * time.Minute)

// Busy reports whether a response is outstanding. It ignores a rebalance, which can take minutes
// and must not delay shutdown, and an admin request that is overdue.
func (s *session) Busy() bool {
	if s.exchanges.Len() == 0 {
		return false
	}
	first := (*s.exchanges.Front()).api
	return first != apiJoinGroup && first != apiSyncGroup && !s.reactor.tooLateFor(first, adminFinishTime)
}

// OnClose releases the session's resources.
func (s *session) OnClose() {
	s.drop()
	if s.producing {
		s.reactor.Stats.Producers--
	}
	if s.consuming {
		s.reactor.Stats.Consumers--
	}
}
