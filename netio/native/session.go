package native

import (
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// state is how far a session has come.
type state uint8

const (
	// stateHandshake waits for HELLO.
	stateHandshake state = iota
	// stateOpen serves requests.
	stateOpen
	// stateEnded has sent its last frame, or has no connection any more.
	stateEnded
)

// restTime is the silence after which a session gives up what a burst needed.
const restTime = int64(time.Second)

// session is the protocol on one connection: what its client waits for, and how it is answered.
type session struct {
	reactor *reactor
	conn    *netio.Conn

	state     state
	pinged    bool // a keepalive PING is out
	drained   bool // the client knows that the broker shuts down
	producing bool // has produced, for the metrics
	consuming bool // has fetched or subscribed

	clientName string // as it calls itself in HELLO
	opened     int64  // Awake

	in       parser
	pendings pendings
	window   sessionWindow

	// reserved is the memory of the large requests among them; nil mostly.
	reserved map[uint64]*netio.Reservation

	scatters  map[uint32]*scatter // under way, by their token
	scatterID uint32
	blocked   []*scatter // that found every way full

	// creating are requests whose topics are being created first; nil mostly.
	creating map[uint64]proto.Message
	// changes are requests that the log tells of once they are answered; nil mostly.
	changes map[uint64]*change
	// listing are LIST_GROUPS that a coordinator has; nil mostly.
	listing map[uint64]groupPage

	subscriptions []*subscription // in the order in which they were made
	lastKey       uint64          // of a subscription
	delayed       core.Queue[delayedFetch]
	// waiting requests that a shutdown has refused and their shard has not answered
	refused map[uint64]struct{}

	serverID uint64 // last request id that the broker made on this connection
}

func newSession(r *reactor, c *netio.Conn) *session {
	return &session{reactor: r, conn: c, opened: r.Awake(),
		in: parser{batch: netio.NewIngest(c)}}
}

// push sends a frame without record batches.
func (s *session) push(id uint64, m proto.Message) {
	if s.conn.Open() {
		s.conn.Send(proto.AppendFrame(s.conn.Buffer(), id, m))
	}
}

// headed is a message with record batches behind its other fields.
type headed interface {
	proto.Message
	AppendHead(b []byte) []byte
}

// sendRecords sends a message with the record batches that belong to it.
func (s *session) sendRecords(id uint64, m headed, records netio.Records) {
	bytes := 0
	if records.Batches != nil {
		bytes = records.Batches.Bytes
	}
	command := m.Command()
	b, start := proto.BeginFrame(s.conn.Head(),
		proto.FrameHeader{Answer: true, RequestID: id, Command: command,
			Version: command.Version()})
	b = m.AppendHead(b)
	proto.EndFrame(b, start, bytes)
	s.conn.SendRecords(b, records)
}

// end says a last word about the whole connection, after the answers that are
// ready, and closes it.
func (s *session) end(id uint64, e *proto.Error) {
	if s.state == stateEnded {
		return
	}
	s.reactor.Stats.Fail(e.Code)
	s.push(id, e)
	s.state = stateEnded
	s.conn.End()
	s.in.drop(s.reactor)
	s.delayed = core.Queue[delayedFetch]{}
	for _, sub := range s.subscriptions {
		sub.credit.drop()
	}
}

// Lost gives back what the session holds.
func (s *session) Lost() {
	r := s.reactor
	s.state = stateEnded
	s.in.drop(r)
	for _, sub := range s.subscriptions {
		sub.credit.drop()
	}
	r.windows.leave(s.window.enforced)
	r.countWindows()
	r.Stats.Subscriptions -= int64(len(s.subscriptions))
	if s.producing {
		r.Stats.Producers--
	}
	if s.consuming {
		r.Stats.Consumers--
	}
	for _, id := range slices.Sorted(maps.Keys(s.changes)) {
		s.logUnanswered(s.changes[id])
	}
	s.dropScatters()
	for id := range s.reserved {
		s.release(id)
	}
}

// refuse answers a request that is not passed on.
func (s *session) refuse(id uint64, e *proto.Error) {
	s.endPending(id)
	s.fail(id, e)
}

// fail sends an error for a request that is not among the unanswered ones any more.
func (s *session) fail(id uint64, e *proto.Error) {
	s.conn.Client.Failed(e.Code)
	s.reactor.Stats.Fail(e.Code)
	s.push(id, e)
}

// failAnswer ends a request with an error. Errors go before records: what is behind it of the
// answer would be one to a request that the client believes answered.
func (s *session) failAnswer(id uint64, e *proto.Error) {
	s.conn.Withdraw(id)
	s.fail(id, e)
}

// endPending takes a request off the unanswered ones. It returns false when it was
// not among them: nobody waits for it any more.
func (s *session) endPending(id uint64) bool {
	entry, ok := s.pendings.remove(id)
	if ok {
		s.window.bytes -= int64(entry.bytes)
		s.reactor.Stats.Answered(entry.command, s.reactor.Now()-entry.received)
		if len(s.reserved) > 0 {
			s.release(id)
		}
	}
	return ok
}

// send passes a request to the owner of its partition.
func (s *session) send(shard core.ShardID, request *mail.Request) bool {
	return s.conn.Ask(shard, request)
}

// wait is how long a request may take, in nanoseconds.
func (s *session) wait(timeoutMs uint32) int64 {
	if timeoutMs == 0 {
		return s.reactor.settings.RequestTimeout
	}
	return int64(timeoutMs) * 1e6
}

// nextServerID names a request of the broker.
func (s *session) nextServerID() uint64 {
	s.serverID++
	return proto.ServerIDBit | s.serverID
}
