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
	held      int    // bytes of requests beside those

	firstBatches map[topicPartition]int64 // when sequence 0 was sent; see noteHeader
	exactTimes   bool                     // the client library is known to write exact batch headers
	unaudited    []proto.AccessChange     // changes of users and grants that await their outcome

	call      call
	sasl      sasl
	fetch     fetch
	watches   watches
	redirects redirects
	share     *shareSession // nil: none is open
	shares    uint64        // that were opened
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

func (s *session) drop() {
	s.ended = true
	s.auditAccess(core.AuditUnknown)
	s.count(-s.unacked)
	s.unhold(s.held)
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

var (
	errShuttingDown = &proto.Error{Code: proto.CodeShuttingDown,
		Text: "the broker is shutting down"}
	errUnknownTopic = &proto.Error{Code: proto.CodeUnknownTopic,
		Text: "the topic does not exist: create it, or turn on topics.auto-create"}
	errUnknownTopicID   = &proto.Error{Code: proto.CodeUnknownTopic, Text: "no topic has this ID"}
	errUnknownPartition = &proto.Error{Code: proto.CodeInvalidPartition,
		Text: "the topic has no such partition"}
)
