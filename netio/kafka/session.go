package kafka

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// exchangesMax and partsMax limit a connection's requests and batches in flight. Kafka's
	// protocol cannot announce these limits to clients.
	exchangesMax = 10_000
	partsMax     = 100_000
)

// session implements Kafka's protocol on one connection. Responses are sent in request order.
// Batches go to their shards as they arrive. Any other request starts only after all earlier ones
// have been answered, as in Kafka, because clients may rely on that.
//
// Invariant: call is the oldest exchange's request in progress, if it has started.
type session struct {
	reactor    *reactor
	conn       *netio.Conn
	opened     int64 // Reactor.Uptime
	ended      bool
	sawRequest bool // a valid request header has been read

	producing, consuming bool // for the metrics

	in        parser
	exchanges core.ElasticQueue[*exchange]
	first     uint32 // number of the oldest exchange
	parts     int    // topics and batches of all exchanges
	unacked   int    // batch bytes in flight to shards
	held      int    // request bytes other than batches

	// kept is the memory of firstBatches and the share session, which outlive their requests.
	kept memory.Reservation

	firstBatches firstBatches
	needsExited  bool                 // see brokersForMetadata
	isFranz      bool                 // see refusesFranz and brokersForMetadata
	exactTimes   bool                 // the client library is known to write exact batch headers
	unaudited    []proto.AccessChange // changes of users and grants that await their outcome

	transaction *mail.Transaction // of the last transactional Produce request, without a producer
	challenges  challenges
	guard       changeGuard

	call         call
	sasl         sasl
	fetch        fetch
	watches      watches
	fetchSession fetchSession
	redirects    redirects
	misrouting   misrouting
	lookups      lookups
	share        *shareSession // nil if none is open
	shares       uint64        // number of share sessions opened
}

// call is a request in progress that is waiting, usually for shards.
type call interface {
	// handleResponse handles a shard's response for one part, and takes ownership of its batches.
	handleResponse(shard core.ShardID, part int, a *mail.Response)
	// resume continues after a backlog has drained or time has passed.
	resume()
	// drop releases the request's resources.
	drop()
}

// Open begins a session.
func (r *reactor) Open(c *netio.Conn) netio.Session {
	s := &session{reactor: r, conn: c, opened: r.Uptime()}
	s.in.batch = netio.NewIngest(c)
	s.fetch.session = s
	s.watches.session = s
	s.challenges.opened = r.Now()
	s.guard.epoch = r.View().Epoch()
	return s
}

func (s *session) drop() {
	s.ended = true
	s.auditAccess(core.AuditUnknown)
	s.addUnacked(-s.unacked)
	s.releaseHeld(s.held)
	s.reactor.Memory.KafkaWatches.Release(&s.watches.memory)
	s.conn.Pause(false)
	s.in.drop(s.reactor)
	if s.call != nil {
		s.call.drop()
		s.call = nil
	}
	s.watches = watches{session: s}
	s.closeFetchSession()
	s.share.close()
	s.firstBatches = firstBatches{}
	s.reactor.Memory.Subscriptions.Release(&s.kept)
	for s.exchanges.Len() > 0 {
		s.reactor.putExchange(s.exchanges.Pop())
	}
}

// keep reserves memory for state that outlives its request, and reports whether there is any.
func (s *session) keep(bytes int) bool {
	return s.conn.Reserve(&s.reactor.Memory.Subscriptions, &s.kept, bytes)
}

func (s *session) releaseKept(bytes int) { s.reactor.Memory.Subscriptions.Shrink(&s.kept, bytes) }

// end closes the connection and logs the reason, which Kafka's protocol cannot carry.
func (s *session) end(why string, e *proto.Error) {
	if s.ended {
		return
	}
	if why != "" {
		fields := []any{"remote", s.conn.Remote(), "why", why}
		if e != nil {
			fields = append(fields, "error", e.Error())
		}
		s.reactor.logRateLimited(slog.LevelWarn, "a Kafka client's connection was closed", fields)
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
