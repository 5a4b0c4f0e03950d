package link

import (
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// PingInterval is how often a session wants its Tick, which may ping.
	PingInterval = 100 * time.Millisecond

	// SilenceMax is how long a node may be silent before it counts as not heard.
	SilenceMax = 1500 * time.Millisecond

	// pulsePace is at every how many ticks the nodes of a pair ping each other.
	pulsePace = 2

	// idlePace is that of all their other open connections, which may be silent so much longer.
	idlePace = 10

	// tickLateMax is what one tick adds to a silence at most. After a pause of this process the
	// others get the time to be read before they are called silent.
	tickLateMax = SilenceMax / 5
)

// Self is this node as its connections present it. Those of one thread share one, and their
// thread keeps it up to date.
type Self struct {
	Hello Hello // Link is set for each connection
	Ping  Ping  // what the next pings say
	// Registered is what the metadata hold of a node; false when they do not know it.
	Registered func(core.NodeID) (Registration, bool)
	// Refuse has the owner's reasons against a connection, beyond those of HELLO. May be nil.
	Refuse func(peer *Hello) *Refusal
	// Clocks exchanges the time with peers. May be nil.
	Clocks Clocks
}

// Check says why this node does not talk to a peer, or nil. It is asked at HELLO, and again by the
// owner when the metadata change.
func (n *Self) Check(peer *Hello) *Refusal {
	why := n.Hello.refuse(peer, n.Registered)
	if why == nil && n.Refuse != nil {
		return n.Refuse(peer)
	}
	return why
}

// Owner is whom a session tells what the other side says. It is called from inside Receive,
// Tick and Lost, and may send from there. What is behind a pointer holds during the call only.
type Owner interface {
	// Opened tells that both sides know each other. The connection is new: nothing is known to
	// have arrived of what was sent on an earlier one, and what is sent again may arrive twice.
	Opened(s *Session)
	// Pinged tells how the other node is.
	Pinged(s *Session, p *Ping)
	// Memory gives the memory for a batch or message to a shard: head bytes and then body bytes
	// will be written there, in one piece. nil ends the connection: the credit was the promise that
	// there is some. With Closed, memory whose frame has not been handed over is the owner's again.
	Memory(s *Session, to core.ShardID, headBytes, bodyBytes int) []byte
	// Batch and Message hand over what lies in that memory. Their cost goes to Ack or Release.
	Batch(s *Session, b *Batch)
	Message(s *Session, m *Message)
	// Acked tells which batches are done, and what credit a shard has got back.
	Acked(s *Session, a *Ack)
	// Closed is told once, with the *Refusal of the node that has ended the connection or with
	// ErrLost.
	Closed(s *Session, err error)
}

// state is how far a session has come.
type state uint8

const (
	stateGreeting state = iota // HELLO has not come
	stateOpen
	stateClosed
)

// Session is one connection between two nodes, seen from one of them: bytes in, calls of its owner
// and writes to the connection out. It has no socket, goroutine, lock or clock of its own. All
// calls come from one thread.
type Session struct {
	self   *Self
	conn   core.Conn
	owner  Owner
	dialed bool
	shard  core.ShardID // whose link it is, on the node that has dialed
	want   core.NodeID  // who was dialed, 0: whoever is there
	state  state
	peer   Hello
	proved core.NodeID // by a certificate; 0 without TLS, or if all nodes share one
	err    error       // why it was closed

	in  input
	out []byte // frames to write with the next Flush or batch

	written  uint64   // bytes, since the beginning
	pinged   uint64   // of those, up to the end of the last ping
	slices   [][]byte // of one write, used again
	sequence uint64   // of the last batch sent

	// Credits are by the shard that sends, so that each can keep count for itself. On the side that
	// has dialed only one sends.
	credit []Credit // for what is sent
	intake []intake // for what comes
	acks   []uint64 // for the next ACK
	ack    Ack      // the last one heard

	ping    Ping // the last one heard, whose list is used again
	heard   bool // since the last tick
	silence time.Duration
	ticked  int64 // monotonic
	unsaid  time.Duration
}

// intake is what a shard of the other side has sent.
type intake struct {
	Credit
	told uint64 // what the last ACK gave back in all
}

// Dial begins the session of a connection that this node has opened for one of its shards, to a
// node or, with 0, to whoever is there.
func (n *Self) Dial(conn core.Conn, owner Owner, shard core.ShardID, node core.NodeID) *Session {
	s := &Session{self: n, conn: conn, owner: owner, dialed: true, shard: shard, want: node}
	s.hello()
	s.Flush()
	return s
}

// Accept begins the session of a connection that another node has opened. It says nothing before
// that one has said who it is.
func (n *Self) Accept(conn core.Conn, owner Owner) *Session {
	return &Session{self: n, conn: conn, owner: owner}
}

// Peer is what the other node has said of itself; it holds from Opened on.
func (s *Session) Peer() *Hello { return &s.peer }

// Shard is whose link this is, on the node that has dialed.
func (s *Session) Shard() core.ShardID { return s.shard }

// Dialed tells whether this node has opened the connection.
func (s *Session) Dialed() bool { return s.dialed }

// Granted is the credit of each shard that sends on an opened connection.
func (s *Session) Granted() uint64 { return s.credit[0].granted }

// Open tells whether something can be sent.
func (s *Session) Open() bool { return s.state == stateOpen }

// Pulse tells whether this is the one connection of the pair that says whether they hear each
// other: the control link of the node with the lower number.
func (s *Session) Pulse() bool {
	return s.state == stateOpen && s.shard == Control &&
		s.dialed == (s.self.Hello.Node < s.peer.Node)
}

// Certify says which node the other end has proved to be, before anything is received.
func (s *Session) Certify(node core.NodeID) { s.proved = node }

func (s *Session) hello() {
	hello := s.self.Hello
	hello.Link, hello.To = s.shard, s.want
	s.out = AppendHello(s.out, &hello)
}

// ErrLost says that a connection ended without a word of either node.
var ErrLost = errors.New("the connection was lost")

// Lost is called when the connection is gone. After a Close it changes nothing.
func (s *Session) Lost() {
	if s.state != stateClosed {
		s.closed(ErrLost)
	}
}

func (s *Session) closed(err error) {
	s.state, s.in, s.err = stateClosed, input{}, err
	s.owner.Closed(s, err)
}

// Close ends the connection and tells the other side why.
func (s *Session) Close(why *Refusal) {
	if s.state != stateClosed {
		s.out = AppendRefuse(s.out, why)
		s.end(why)
	}
}

func (s *Session) end(why *Refusal) {
	if s.Flush(); s.state == stateClosed {
		return // lost at its last word
	}
	s.state = stateClosed
	s.conn.Close()
	s.closed(why)
}

// fail closes after an error in what was received.
func (s *Session) fail(err error) {
	var refusal *Refusal
	if !errors.As(err, &refusal) {
		refusal = &Refusal{Reason: ReasonProtocol, Text: err.Error()}
	}
	s.Close(refusal)
}

// SendBatch sends entries to a shard of the other node; their frames are sent as one run of bytes,
// in the same order. Without credit it sends nothing and returns false. The frames may be used
// again at once.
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
	s.write(frames)
	return s.sequence, s.state == stateOpen // or the write has found it lost
}

// SendMessage sends a message of one of this node's shards to one of the other's: of any shard on a
// control link or one that the other node has dialed, else of the one whose link it is. Without
// credit it sends nothing and returns false. The body may be used again at once.
func (s *Session) SendMessage(from, to core.ShardID, kind MessageKind, body []byte) bool {
	core.Assert(int(to) < s.peer.Shards || s.state != stateOpen,
		"a message's destination shard must exist")
	if s.state != stateOpen ||
		!s.credit[s.sender(s.dialed, from)].Take(MessageCost(len(body))) {
		return false
	}
	s.out = AppendMessage(s.out, &Message{From: Address{Shard: from}, To: Address{Shard: to},
		Kind: kind, Body: body})
	s.slices = append(s.slices[:0], s.out, body)
	s.writeSlices()
	return s.state == stateOpen
}

// Ack says that all entries of a batch are as durable as they have to be, or were refused by
// messages sent before. Flush tells the other side.
func (s *Session) Ack(sequence uint64, cost int) {
	s.acks = append(s.acks, sequence)
	s.Release(s.shard, cost)
	if len(s.acks) == AcksMax {
		s.appendAck(0)
	}
}

// sender is the place of a shard among those that send from one end of the connection.
func (s *Session) sender(dialed bool, from core.ShardID) int {
	if dialed {
		core.Assert(from == s.shard || s.shard == Control, "a shard sends on its own link")
		return 0
	}
	return int(from)
}

// Release gives the credit of a message back that has been taken, or of a batch that nobody will
// ack, to the shard that has sent it.
func (s *Session) Release(from core.ShardID, cost int) {
	in := &s.intake[s.sender(!s.dialed, from)]
	core.Assert(in.Return(in.returned+uint64(cost)), "the credit returned must not exceed the bytes received")
}

// appendAck appends what is new for one sender.
func (s *Session) appendAck(sender int) {
	in := &s.intake[sender]
	if in.told = in.returned; s.dialed {
		s.out = AppendRelease(s.out, core.ShardID(sender), in.returned)
		return
	}
	s.out = AppendAck(s.out, in.returned, s.acks)
	s.acks = s.acks[:0]
}

// Flush writes what has gathered since the last time: all acks of a turn are one frame.
func (s *Session) Flush() {
	if s.state == stateClosed {
		return
	}
	for sender := range s.intake {
		if in := &s.intake[sender]; in.returned > in.told {
			s.appendAck(sender)
		}
	}
	if len(s.out) > 0 {
		s.written += uint64(len(s.out))
		_ = s.conn.Write(s.out) // a lost connection is told by Lost
		s.out = s.out[:0]
	}
}

// write sends what has gathered and the frames behind it.
func (s *Session) write(frames [][]byte) {
	s.slices = append(append(s.slices[:0], s.out), frames...)
	s.writeSlices()
}

func (s *Session) writeSlices() {
	for _, slice := range s.slices {
		s.written += uint64(len(slice))
	}
	_ = s.conn.Writev(s.slices) // as in Flush
	s.out = s.out[:0]
	clear(s.slices) // the frames' memory is not kept
}

// Tick looks after pings and silences. It is due every PingInterval; now is monotonic.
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
	pace := time.Duration(1)
	if s.state == stateOpen && !s.Pulse() {
		pace = idlePace
	}
	if s.silence >= pace*SilenceMax {
		s.Close(&Refusal{Reason: ReasonSilence,
			Text: fmt.Sprintf("nothing was received for %v", s.silence)})
		return
	}
	pace = max(pace, pulsePace)
	// Ticks come a little early or late. Behind a peer that reads nothing one ping waits, not many.
	if s.unsaid += passed; s.state == stateOpen && s.unsaid >= pace*PingInterval-PingInterval/2 &&
		s.written-uint64(s.conn.Buffered()) >= s.pinged {
		s.unsaid = 0
		if s.Pulse() {
			s.appendTime()
		}
		s.out = AppendPing(s.out, &s.self.Ping)
		s.pinged = s.written + uint64(len(s.out))
	}
	s.Flush()
}

// expects says whether a frame of that kind may come now. Until HELLO has come nothing else is
// gathered. Batches come from the side that has dialed, and their acks from the other one.
func (s *Session) expects(kind Kind) error {
	ok := s.state == stateOpen
	switch kind {
	case KindRefuse:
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

// received takes a frame without a body.
func (s *Session) received(kind Kind, head []byte) (err error) {
	switch kind {
	case KindHello:
		return s.greeted(head)
	case KindRefuse:
		s.end(decodeRefuse(head))
	case KindPing:
		if err = s.ping.decode(head); err == nil {
			s.owner.Pinged(s, &s.ping)
		}
	case KindTime:
		if s.self.Clocks != nil {
			s.self.Clocks.Reported(&s.peer, decodeTime(head))
		}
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

// greeted takes the other side's HELLO.
func (s *Session) greeted(head []byte) (err error) {
	if s.peer, err = decodeHello(head); err != nil {
		return err
	}
	if s.dialed {
		s.peer.Link = s.shard
	} else if s.shard = s.peer.Link; s.shard != Control && int(s.shard) >= s.peer.Shards {
		return fmt.Errorf("%w: the other node opened the link of shard %d, but its shard count is %d", ErrProtocol, s.shard, s.peer.Shards)
	}
	if s.proved != 0 && s.peer.Node != s.proved {
		return &Refusal{Reason: ReasonNode,
			Text: fmt.Sprintf("node %d presented the certificate of node %d", s.peer.Node,
				s.proved)}
	}
	if refusal := s.self.Check(&s.peer); refusal != nil {
		return refusal
	}
	if s.want != 0 && s.peer.Node != s.want {
		return wrongNode(s.peer.Node, s.want)
	}
	// Refusing here keeps the connection from displacing the one that the peer really has to us.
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
	s.credit, s.intake = make([]Credit, mine), make([]intake, theirs)
	for i := range s.credit {
		s.credit[i] = NewCredit(s.peer.Credit / uint32(mine))
	}
	for i := range s.intake {
		s.intake[i].Credit = NewCredit(s.self.Hello.Credit / uint32(theirs))
	}
	s.state = stateOpen
	s.appendTime()
	s.unsaid = idlePace * PingInterval // the first ping is due
	s.owner.Opened(s)
	return nil
}

func wrongNode(found, wanted core.NodeID) *Refusal {
	return &Refusal{Reason: ReasonNode, Text: fmt.Sprintf("node %d responded at the address of node %d: the address has been reassigned",
		found, wanted)}
}

func (s *Session) acked(a *Ack) error {
	if !s.sends(s.dialed, a.From, s.self.Hello.Shards) {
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

// sends tells whether a shard may send from one end of the connection, whose node has so many.
func (s *Session) sends(dialed bool, from core.ShardID, shards int) bool {
	return dialed && from == s.shard || (!dialed || s.shard == Control) && int(from) < shards
}
