package link

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// PingInterval is how often Session.Tick must be called.
	PingInterval = 100 * time.Millisecond

	// HeartbeatTimeout is how long a node may be silent before it counts as not heard.
	HeartbeatTimeout = core.FailureTimeoutMax

	// heartbeatPingTicks is the number of ticks between pings on a heartbeat connection.
	heartbeatPingTicks = 2

	// idlePingTicks is the number of ticks between pings on other connections.
	idlePingTicks = 10

	// IdleTimeout is how long those connections may be silent. Any byte ends a silence, so a slow disk or a
	// saturated link doesn't cause one.
	IdleTimeout = 3 * idlePingTicks * PingInterval

	// tickLateMax caps how much one late tick adds to a peer's measured silence. If this process
	// was paused, it therefore has time to read pending data before its peers time out.
	tickLateMax = HeartbeatTimeout / 5
)

// Self describes this node to its peers. A thread's connections share one Self, which the thread
// keeps up to date.
type Self struct {
	Hello Hello // Link is set for each connection
	Ping  Ping  // contents of the next pings
	// Registered returns a node's record in the metadata, or false if there is none.
	Registered func(core.NodeID) (Registration, bool)
	// Reject lets the owner reject a peer that passes the HELLO checks. May be nil.
	Reject func(peer *Hello) *Rejection
	// Clocks exchanges the time with peers. May be nil.
	Clocks Clocks
	// OnBeat gets the peers' beats, each valid only during the call. May be nil.
	OnBeat func(*Session, *Beat)
}

// Check returns the reason to reject a peer, or nil. It runs at HELLO, and the owner calls it again
// when the metadata changes.
func (n *Self) Check(peer *Hello) *Rejection {
	why := n.Hello.reject(peer, n.Registered)
	if why == nil && n.Reject != nil {
		return n.Reject(peer)
	}
	return why
}

// Owner receives a session's events. Its methods are called from Receive, Tick and Lost, and may
// send. Data passed by pointer is valid only during the call.
type Owner interface {
	// Opened is called after the handshake. Data sent on an earlier connection may or may not have
	// arrived, so resent data may arrive twice.
	Opened(s *Session)
	// Pinged delivers the other node's status.
	Pinged(s *Session, p *Ping)
	// Allocate returns one contiguous buffer for the head and body of an incoming batch or message.
	// Returning nil closes the connection, because granting the credit was a promise to provide
	// that memory. If the connection closes before the frame is delivered, the owner gets the
	// buffer back when Closed is called.
	Allocate(s *Session, to core.ShardID, headBytes, bodyBytes int) []byte
	// Batch and Message deliver a frame in the buffer that Allocate returned. When done with the
	// frame, pass its Cost to Ack or Release.
	Batch(s *Session, b *Batch)
	Message(s *Session, m *Message)
	// Acked reports acknowledged batches and the credit returned to a shard.
	Acked(s *Session, a *Ack)
	// Closed is called once, with ErrLost or the *Rejection of the node that closed the connection.
	Closed(s *Session, err error)
}

// state is the phase of a session.
type state uint8

const (
	stateHandshake state = iota // waiting for HELLO
	stateOpen
	stateClosed
)

// Session is one end of a connection between two nodes. It consumes bytes, calls its owner and
// writes to the connection. It has no socket, goroutine, lock or clock of its own. All calls must
// come from one thread.
type Session struct {
	self     *Self
	conn     core.Conn
	owner    Owner
	dialed   bool
	shard    core.ShardID // the dialing node's shard that owns the link
	want     core.NodeID  // the node that was dialed; 0 for any
	state    state
	peer     Hello
	certNode core.NodeID // from its certificate; 0 without TLS, or if all nodes share one
	err      error       // why it was closed

	in     input
	out    []byte       // frames to write with the next Flush or batch, without their bodies
	bodies []queuedBody // of the frames in out
	corked bool

	written  uint64   // total bytes written
	pinged   uint64   // value of written at the end of the last ping
	slices   [][]byte // buffers of one write; reused
	sequence uint64   // of the last batch sent

	// Credit is tracked per sending shard, so that each shard can count its own usage. On the
	// dialing side, only one shard sends.
	credit  []Credit        // outbound
	inbound []inboundCredit // inbound
	acks    []uint64        // for the next ACK
	ack     Ack             // the last one received

	ping      Ping         // the last one received; its list is reused
	beat      Beat         // likewise
	active    *atomic.Bool // set on any input; nil unless an Activity watches the session
	heard     bool         // since the last tick
	silence   time.Duration
	ticked    int64 // monotonic
	sincePing time.Duration
	probe     probeState
}

// inboundCredit tracks the credit used by one shard of the other node.
type inboundCredit struct {
	Credit
	reported uint64 // total returned as of the last ACK
}

// Dial starts the session of an outbound connection from a shard to a node. Node 0 accepts any
// node.
func (n *Self) Dial(conn core.Conn, owner Owner, shard core.ShardID, node core.NodeID) *Session {
	s := &Session{self: n, conn: conn, owner: owner, dialed: true, shard: shard, want: node}
	s.hello()
	s.Flush()
	return s
}

// Accept starts the session of an inbound connection. It waits for the peer's HELLO before it sends
// its own.
func (n *Self) Accept(conn core.Conn, owner Owner) *Session {
	return &Session{self: n, conn: conn, owner: owner}
}

// Peer returns the other node's HELLO. It is valid from Opened on.
func (s *Session) Peer() *Hello { return &s.peer }

// Shard returns the dialing node's shard that owns this link.
func (s *Session) Shard() core.ShardID { return s.shard }

// Dialed reports whether this node opened the connection.
func (s *Session) Dialed() bool { return s.dialed }

// Granted returns the credit of each sending shard. The session must have opened.
func (s *Session) Granted() uint64 { return s.credit[0].granted }

// Open reports whether the session can send.
func (s *Session) Open() bool { return s.state == stateOpen }

// IsHeartbeat reports whether this connection determines the pair's liveness. That is the control
// link of the node with the lower ID.
func (s *Session) IsHeartbeat() bool {
	return s.state == stateOpen && s.shard == Control &&
		s.dialed == (s.self.Hello.Node < s.peer.Node)
}

// SetCertNode sets the node ID from the peer's certificate. Call it before anything is received.
func (s *Session) SetCertNode(node core.NodeID) { s.certNode = node }

func (s *Session) hello() {
	hello := s.self.Hello
	hello.Link, hello.To = s.shard, s.want
	s.out = AppendHello(s.out, &hello)
}

// ErrLost reports a connection that ended without a REFUSE from either node.
var ErrLost = errors.New("the connection was lost")

// Lost is called when the connection is gone. After a Close it changes nothing.
func (s *Session) Lost() {
	if s.state != stateClosed {
		s.closed(ErrLost)
	}
}

func (s *Session) closed(err error) {
	s.state, s.in, s.bodies, s.err = stateClosed, input{}, nil, err
	s.owner.Closed(s, err)
}

// Close ends the connection and tells the other side why.
func (s *Session) Close(why *Rejection) {
	if s.state != stateClosed {
		s.out = AppendRejection(s.out, why)
		s.end(why)
	}
}

func (s *Session) end(why *Rejection) {
	if s.Flush(); s.state == stateClosed {
		return // the connection was lost during the final write
	}
	s.state = stateClosed
	s.conn.Close()
	s.closed(why)
}

// fail closes the connection because the peer sent something unacceptable.
func (s *Session) fail(err error) {
	var rejection *Rejection
	if !errors.As(err, &rejection) {
		rejection = &Rejection{Reason: ReasonProtocol, Text: err.Error()}
	}
	s.Close(rejection)
}

// SendBatch sends entries to a shard of the other node, followed by their frames in the same order.
// Without credit, it sends nothing and returns false. The frames may be reused immediately, unless
// the session is corked.
func (s *Session) SendBatch(to core.ShardID, entries []Entry, frames [][]byte) (sequence uint64,
	ok bool) {
	bytes := 0
	for _, frame := range frames {
		bytes += len(frame)
	}
	core.Assert(int(to) < s.peer.Shards || s.state != stateOpen,
		"a batch's destination shard must exist")
	core.Assert(s.dialed, "batches must use the link of the sending shard")
	cost := BatchCost(len(entries), bytes)
	if s.state != stateOpen || !s.credit[0].TakeBatch(cost) {
		return 0, false
	}
	s.sequence++
	s.out = AppendBatch(s.out, s.sequence, to, entries, bytes)
	s.send(frames...)
	return s.sequence, s.state == stateOpen // the write may have lost the connection
}

// SendMessage sends a message from a local shard to a shard of the other node. Any shard may send
// on a control link or an inbound link. Otherwise, only the link's own shard may. Without credit,
// it sends nothing and returns false. The body may be reused immediately, unless the session is
// corked.
func (s *Session) SendMessage(from, to core.ShardID, kind MessageKind, body []byte) bool {
	core.Assert(int(to) < s.peer.Shards || s.state != stateOpen,
		"a message's destination shard must exist")
	if s.state != stateOpen ||
		!s.credit[s.sender(s.dialed, from)].Take(MessageCost(len(body))) {
		return false
	}
	s.out = AppendMessage(s.out, &Message{From: Address{Shard: from}, To: Address{Shard: to},
		Kind: kind, Body: body})
	s.send(body)
	return s.state == stateOpen
}

// Ack acknowledges that every entry of a batch is as durable as required, or was rejected in an
// earlier message. The next Flush sends the ack.
func (s *Session) Ack(sequence uint64, cost int) {
	s.acks = append(s.acks, sequence)
	s.Release(s.shard, cost)
	if len(s.acks) == AcksMax {
		s.appendAck(0)
	}
}

// sender returns a shard's index among the senders at one end of the connection.
func (s *Session) sender(dialed bool, from core.ShardID) int {
	if dialed {
		core.Assert(from == s.shard || s.shard == Control, "a shard sends on its own link")
		return 0
	}
	return int(from)
}

// Release returns to the sending shard the credit of a consumed message, or of a batch that will
// not be acked.
func (s *Session) Release(from core.ShardID, cost int) {
	in := &s.inbound[s.sender(!s.dialed, from)]
	core.Assert(in.Return(in.returned+uint64(cost)), "the credit returned must not exceed the bytes received")
}

// appendAck appends the pending acks and credit for one sender.
func (s *Session) appendAck(sender int) {
	in := &s.inbound[sender]
	if in.reported = in.returned; s.dialed {
		s.out = AppendRelease(s.out, core.ShardID(sender), in.returned)
		return
	}
	s.out = AppendAck(s.out, in.returned, s.acks)
	s.acks = s.acks[:0]
}

// Tick sends pings and detects timeouts. Call it every PingInterval with monotonic time.
func (s *Session) Tick(now int64) {
	if s.state == stateClosed {
		return
	}
	passed := time.Duration(0)
	if s.ticked != 0 {
		passed = min(time.Duration(now-s.ticked), tickLateMax)
	}
	s.ticked = now
	s.silence += passed
	if s.heard {
		s.heard, s.silence = false, 0
	}
	s.probe.wait = max(0, s.probe.wait-passed)
	if s.silence >= s.timeout() {
		s.Close(&Rejection{Reason: ReasonTimeout,
			Text: fmt.Sprintf("nothing was received for %v", s.silence)})
		return
	}
	pace := time.Duration(idlePingTicks)
	if s.IsHeartbeat() {
		pace = heartbeatPingTicks
	}
	// Allow for tick jitter. Queue at most one ping for a peer that is not reading.
	if s.sincePing += passed; s.state == stateOpen && s.sincePing >= pace*PingInterval-PingInterval/2 &&
		s.written-uint64(s.conn.Buffered()) >= s.pinged {
		s.sincePing = 0
		if s.IsHeartbeat() {
			s.appendTime()
		}
		s.out = AppendPing(s.out, &s.self.Ping)
		s.pinged = s.written + uint64(len(s.out))
	}
	s.Flush()
}

// timeout returns how long the connection may be silent.
func (s *Session) timeout() time.Duration {
	if s.state != stateOpen || s.IsHeartbeat() {
		return HeartbeatTimeout
	}
	return IdleTimeout
}

// expects returns an error if a frame of this kind is not allowed now. Only REFUSE may precede
// HELLO. Batches come from the dialing side, and acks from the other side.
func (s *Session) expects(kind Kind) error {
	ok := s.state == stateOpen
	switch kind {
	case KindRejection:
		ok = true
	case KindHello:
		ok = !ok
	case KindBatch:
		ok = ok && !s.dialed && s.shard != Control
	case KindRelease:
		ok = ok && !s.dialed
	case KindAck:
		ok = ok && s.dialed
	}
	if !ok {
		return fmt.Errorf("%w: unexpected %s", ErrProtocol, kinds[kind].name)
	}
	return nil
}

// received handles a frame without a body.
func (s *Session) received(kind Kind, head []byte) (err error) {
	switch kind {
	case KindHello:
		return s.handleHello(head)
	case KindRejection:
		s.end(decodeRejection(head))
	case KindPing:
		if err = s.ping.decode(head); err == nil {
			s.owner.Pinged(s, &s.ping)
		}
	case KindTime:
		if s.self.Clocks != nil {
			s.self.Clocks.Reported(&s.peer, decodeTime(head))
		}
	case KindBeat:
		if err = s.beat.decode(head); err == nil && s.self.OnBeat != nil {
			s.self.OnBeat(s, &s.beat)
		}
	case KindProbe:
		s.handleProbe()
	case KindAck:
		if s.ack, err = decodeAck(head, s.shard); err == nil {
			err = s.acked(&s.ack)
		}
	case KindRelease:
		s.ack = decodeRelease(head)
		err = s.acked(&s.ack)
	}
	return err
}

// handleHello handles the peer's HELLO.
func (s *Session) handleHello(head []byte) (err error) {
	if s.peer, err = decodeHello(head); err != nil {
		return err
	}
	if s.dialed {
		s.peer.Link = s.shard
	} else if s.shard = s.peer.Link; s.shard != Control && int(s.shard) >= s.peer.Shards {
		return fmt.Errorf("%w: the other node opened a link for shard %d, but it has only %d shards", ErrProtocol, s.shard, s.peer.Shards)
	}
	if s.certNode != 0 && s.peer.Node != s.certNode {
		return &Rejection{Reason: ReasonNode,
			Text: fmt.Sprintf("node %d presented the certificate of node %d", s.peer.Node,
				s.certNode)}
	}
	if rejection := s.self.Check(&s.peer); rejection != nil {
		return rejection
	}
	if s.want != 0 && s.peer.Node != s.want {
		return wrongNode(s.peer.Node, s.want)
	}
	// Refuse a connection that was meant for another node. Otherwise it would replace the peer's
	// real connection to this node.
	if s.peer.To != 0 && s.peer.To != s.self.Hello.Node {
		return wrongNode(s.self.Hello.Node, s.peer.To)
	}
	if !s.dialed {
		s.hello()
	}
	mine, theirs := s.self.Hello.Shards, 1
	if s.dialed {
		mine, theirs = 1, s.peer.Shards
	}
	s.credit, s.inbound = make([]Credit, mine), make([]inboundCredit, theirs)
	for i := range s.credit {
		s.credit[i] = NewCredit(s.peer.Credit / uint32(mine))
	}
	for i := range s.inbound {
		s.inbound[i].Credit = NewCredit(s.self.Hello.Credit / uint32(theirs))
	}
	s.state = stateOpen
	s.appendTime()
	s.sincePing = idlePingTicks * PingInterval // the first ping is due
	s.owner.Opened(s)
	return nil
}

func wrongNode(found, wanted core.NodeID) *Rejection {
	return &Rejection{Reason: ReasonNode, Text: fmt.Sprintf("node %d responded at the address of node %d: the address has been reassigned",
		found, wanted)}
}

func (s *Session) acked(a *Ack) error {
	if !s.maySend(s.dialed, a.From, s.self.Hello.Shards) {
		return fmt.Errorf("%w: unexpected RELEASE for shard %d (this node has %d shards)", ErrProtocol, a.From,
			s.self.Hello.Shards)
	}
	if credit := &s.credit[s.sender(s.dialed, a.From)]; !credit.Return(a.Released) {
		return fmt.Errorf("%w: an ACK returns an invalid amount of credit (%d bytes returned, %d sent)", ErrProtocol, a.Released,
			credit.taken)
	}
	for i := range a.Sequences.Len() {
		if sequence := a.Sequences.At(i); sequence == 0 || sequence > s.sequence {
			return fmt.Errorf("%w: received an ACK for batch %d, but the last batch was %d", ErrProtocol, sequence,
				s.sequence)
		}
	}
	s.owner.Acked(s, a)
	return nil
}

// maySend reports whether a shard may send from one end of the connection. shards is the shard
// count at that end.
func (s *Session) maySend(dialed bool, from core.ShardID, shards int) bool {
	return dialed && from == s.shard || (!dialed || s.shard == Control) && int(from) < shards
}
