package kafka

import (
	"log/slog"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// exchangesMax and partsMax bound what one connection may have unanswered: requests, and
	// batches in them. Kafka's clients know no window that would tell them so.
	exchangesMax = 10_000
	partsMax     = 100_000

	// restTime is the silence after which a session gives up what a burst needed.
	restTime = int64(time.Second)
)

// session is Kafka's protocol on one connection. Answers go out in the order of the requests.
// Batches go to their shards as they arrive; every other request is begun when all before it are
// answered, as Kafka does, because clients may rely on it.
//
// Invariant: call is the request that the oldest exchange waits for, if it has begun.
type session struct {
	reactor *reactor
	conn    *netio.Conn
	opened  int64 // Awake
	ended   bool
	greeted bool // a request has been understood

	producing, consuming bool // for the metrics

	in        parser
	exchanges core.Queue[*exchange]
	first     uint32 // number of the oldest exchange
	parts     int    // topics and batches of all exchanges
	unacked   int    // bytes of their batches that are with shards

	call    call
	sasl    sasl
	fetch   fetch
	watches watches
	share   *shareSession // nil: none is open
	shares  uint64        // that were opened
}

// call is a request that has begun and waits for shards.
type call interface {
	// answer takes what a shard says about a part of the request, with its batches.
	answer(shard core.ShardID, part int, a *mail.Answer)
	// resume goes on when there is room on the way to shards, or time has passed.
	resume()
	// drop gives back what the request holds.
	drop()
}

func newSession(r *reactor, c *netio.Conn) *session {
	s := &session{reactor: r, conn: c, opened: r.Awake()}
	s.in.batch = netio.NewIngest(c)
	s.fetch.session = s
	s.watches.session = s
	return s
}

// Answer takes what a shard says about this connection.
func (s *session) Answer(shard core.ShardID, a *mail.Answer) {
	switch {
	case s.ended:
		s.reactor.Return(shard, a.Batches)
		return
	case a.ID == silentID:
		// Kafka's way to tell a producer that waits for no answer.
		s.reactor.Return(shard, a.Batches)
		if a.Err != nil {
			s.reactor.Stats.Fail(a.Err.Code)
			s.end("a batch was refused whose producer waits for no answer", a.Err)
		}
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
	switch {
	case s.reactor.Phase() == netio.Closing:
		s.end("", nil)
		return
	case !s.greeted && s.reactor.Awake()-s.opened >= settings.HandshakeTimeout:
		s.end("nothing was understood of a new connection in time", nil)
		return
	case s.conn.Paused():
	case s.in.midRequest() && silence >= settings.HandshakeTimeout:
		// An unfinished request holds memory that others could use.
		s.end("a request has begun and nothing more of it came", nil)
		return
	case s.in.midRequest() && s.reactor.Awake()-s.in.begun >= s.in.time(settings):
		// One that sends a byte now and then is never silent, and holds as much.
		s.end("a request came too slowly", nil)
		return
	case silence >= idleTime && s.exchanges.Len() == 0:
		s.end("", nil)
		return
	}
	if s.call != nil {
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

func (s *session) drop() {
	s.ended = true
	s.count(-s.unacked)
	s.conn.Pause(false)
	s.in.drop(s.reactor)
	if s.call != nil {
		s.call.drop()
		s.call = nil
	}
	s.watches.drop()
	s.share.close()
	for s.exchanges.Len() > 0 {
		s.reactor.takeExchange(s.exchanges.Pop())
	}
}

// end closes the connection: Kafka's protocol has no word for what is wrong with it, so the log
// has.
func (s *session) end(why string, e *proto.Error) {
	if s.ended {
		return
	}
	if why != "" {
		fields := []any{"remote", s.conn.Remote(), "why", why}
		if e != nil {
			fields = append(fields, "error", e.Error())
		}
		s.reactor.logSometimes(slog.LevelWarn, "a Kafka client's connection was closed", fields)
	}
	s.drop()
	s.conn.End()
}

// partition finds a partition that this node leads.
func (s *session) partition(topic judged, number int32) (*core.TopicPartition, *proto.Error) {
	switch {
	case s.reactor.Phase() != netio.Serving:
		return nil, errShuttingDown
	case topic.err != nil:
		return nil, topic.err
	case number < 0 || int(number) >= len(topic.Partitions):
		return nil, errUnknownPartition
	}
	p := &topic.Partitions[number]
	return p, s.reactor.Leads(p)
}

var (
	errShuttingDown = &proto.Error{Code: proto.CodeShuttingDown,
		Text: "the broker is shutting down"}
	errUnknownTopic = &proto.Error{Code: proto.CodeUnknownTopic,
		Text: "there is no such topic; the setting topics.auto-create has the broker create it"}
	errUnknownTopicID   = &proto.Error{Code: proto.CodeUnknownTopic, Text: "no topic has this id"}
	errUnknownPartition = &proto.Error{Code: proto.CodeInvalidPartition,
		Text: "the topic has no such partition"}
)
