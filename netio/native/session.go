package native

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// state is a session's lifecycle state.
type state uint8

const (
	// stateHandshake waits for HELLO.
	stateHandshake state = iota
	// stateOpen serves requests.
	stateOpen
	// stateEnded means that the last frame has been sent or the connection is gone.
	stateEnded
)

// shrinkIdleTime is the idle time after which a session gives up the window that a burst needed.
const shrinkIdleTime = int64(time.Second)

// session implements the native protocol on one connection, and tracks its requests in flight.
type session struct {
	reactor *reactor
	conn    *netio.Conn

	state     state
	pinged    bool // a keepalive PING is outstanding
	drained   bool // drain has rejected the long polls
	producing bool // has produced, for the metrics
	consuming bool // has fetched or subscribed

	transacting bool // has begun or ended a transaction

	listed int // partitions in the lists of all topics that the current call of Receive has built

	allowsStale bool // asked in HELLO for listings that the controller has not confirmed

	opened   int64 // Reactor.Uptime
	reported int64 // Reactor.Uptime of the last progress report, or of a read that began a frame

	in       parser
	inFlight pendingTable
	window   sessionWindow

	// reserved holds the memory reservations of large pending requests. It is usually nil.
	reserved map[uint64]*memory.Reservation
	// small is the memory of the small requests in flight, and subscribed that of the subscriptions.
	small, subscribed memory.Reservation

	scatters  map[uint32]*scatter // in progress, by token
	scatterID uint32
	blocked   []*scatter // waiting for backlog space

	// parked holds requests that wait for the metadata shard to create their topics. It is usually nil.
	parked map[uint64]proto.Message
	// confirmation holds listings that wait for the controller. It is usually nil.
	confirmation *confirmation
	// watch is the request that waits for new leaders, if any.
	watch leaderWatch
	// changes holds requests to be logged when they finish. It is usually nil.
	changes map[uint64]*change
	// listing holds LIST_GROUPS requests in flight to a coordinator. It is usually nil.
	listing map[uint64]groupPage
	// leaves counts the LEAVE_GROUP requests. Each may end a waiting heartbeat with UNKNOWN_MEMBER, which
	// is not one of the client's errors.
	leaves int

	subscriptions     []*subscription // in creation order
	subscriptionsByID map[subscriptionID]*subscription
	lastKey           uint64 // last subscription.key assigned
	delayed           core.ElasticQueue[mail.Request]
	// rejected is the set of long polls that were rejected at shutdown before their shard responded.
	rejected map[uint64]struct{}

	serverID uint64 // last request ID that the broker used on this connection
}

// Open begins a session.
func (r *reactor) Open(c *netio.Conn) netio.Session {
	return &session{reactor: r, conn: c, opened: r.Uptime(),
		in: parser{batch: netio.NewIngest(c)}}
}

// push sends a frame without record batches.
func (s *session) push(id uint64, m proto.Message) {
	if s.conn.Open() {
		s.conn.Send(proto.AppendFrame(s.conn.Buffer(), id, m))
	}
}

// recordsMessage is a message whose other fields are followed by record batches.
type recordsMessage interface {
	proto.Message
	AppendHead(b []byte) []byte
}

// sendRecords sends a message with the record batches that belong to it.
func (s *session) sendRecords(id uint64, m recordsMessage, records netio.Records) {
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

// end sends a connection-level error after the responses that are ready, and closes the connection.
func (s *session) end(id uint64, e *proto.Error) {
	if s.state == stateEnded {
		return
	}
	s.reactor.Stats.Fail(e.Code)
	s.push(id, e)
	s.state = stateEnded
	s.conn.End()
	s.in.drop(s.reactor)
	s.delayed = core.ElasticQueue[mail.Request]{}
	for _, sub := range s.subscriptions {
		sub.credit.drop()
	}
}

// OnClose releases the session's resources.
func (s *session) OnClose() {
	r := s.reactor
	s.state = stateEnded
	s.in.drop(r)
	for _, sub := range s.subscriptions {
		sub.credit.drop()
	}
	r.Memory.Subscriptions.Release(&s.subscribed)
	r.windows.release(s.window.enforced)
	r.countWindows()
	r.Stats.Subscriptions -= int64(len(s.subscriptions))
	if s.producing {
		r.Stats.Producers--
	}
	if s.consuming {
		r.Stats.Consumers--
	}
	for _, id := range slices.Sorted(maps.Keys(s.changes)) {
		s.logNoResponse(s.changes[id])
	}
	s.dropScatters()
	for id := range s.reserved {
		s.release(id)
	}
	r.Memory.SmallRequests.Release(&s.small)
}

// respond ends a pending request with a response. It always returns nil, for its handler to return.
func (s *session) respond(id uint64, m proto.Message) *proto.Error {
	s.endPending(id)
	s.push(id, m)
	return nil
}

// reject ends a pending request with an error.
func (s *session) reject(id uint64, e *proto.Error) {
	s.endPending(id)
	s.fail(id, e)
}

// fail sends an error for a request that is not pending.
func (s *session) fail(id uint64, e *proto.Error) {
	if e.Code == proto.CodeUnknownMember && s.leaves > 0 {
		s.leaves--
	} else {
		s.conn.Client.Failed(e.Code)
	}
	s.reactor.Stats.Fail(e.Code)
	s.push(id, e)
	if e == mail.ErrLeftBehind {
		s.dismiss()
	}
}

// failResponse sends an error and drops the unsent chunks of the request's response. Errors are sent
// ahead of queued records, so those chunks would otherwise arrive after the client considers the
// request finished.
func (s *session) failResponse(id uint64, e *proto.Error) {
	s.conn.Withdraw(id)
	s.fail(id, e)
}

// endPending removes a pending request. It returns false if the request was not pending, which
// means that no response is expected.
func (s *session) endPending(id uint64) bool {
	var entry pending
	ok := s.inFlight.remove(id, &entry)
	if ok {
		s.window.bytes -= int64(entry.bytes)
		s.reactor.Stats.RecordResponse(entry.command, s.reactor.Now()-entry.received)
		if len(s.reserved) > 0 {
			s.release(id)
		}
		if entry.items > 0 {
			s.reactor.Memory.SmallRequests.Shrink(&s.small, int(entry.items)*itemBytes)
		}
	}
	return ok
}

// forward passes a client's request to the shard of its partition, which responds to it. If q has no
// Wait, it gets the default timeout. If c is not nil, it is logged when the request finishes.
func (s *session) forward(id uint64, q *mail.Request, c *change) *proto.Error {
	r := s.reactor
	q.ID, q.Received, q.Wait = id, r.Now(), cmp.Or(q.Wait, r.settings.RequestTimeout)
	if !s.conn.TrySubmit(r.Shard(q.Partition), q) {
		return netio.ErrOverloaded
	}
	s.trackChange(id, c)
	return nil
}

// forwardAdmin is like forward, for the metadata shard.
func (s *session) forwardAdmin(id uint64, body any, timeoutMs uint32, c *change) *proto.Error {
	return s.forward(id, &mail.Request{Kind: mail.RequestAdmin, Partition: core.MetadataPartition,
		Wait: s.timeout(timeoutMs), Body: body}, c)
}

// timeout returns a request's timeout in nanoseconds.
func (s *session) timeout(timeoutMs uint32) int64 {
	if timeoutMs == 0 {
		return s.reactor.settings.RequestTimeout
	}
	return int64(timeoutMs) * 1e6
}

// nextServerID returns a new ID for a request from the broker.
func (s *session) nextServerID() uint64 {
	s.serverID++
	return proto.ServerIDBit | s.serverID
}
