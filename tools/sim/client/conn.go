package client

import (
	"bytes"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Conn is a client connection at the protocol level: HELLO, requests and responses, windows and
// keepalive. It checks that each request gets exactly one response.
type Conn struct {
	World *world.World
	Node  *world.Node
	Wire  *world.Wire
	Name  string

	in       []byte
	Open     bool // HELLO was answered
	nextID   uint64
	Calls    []*call          // in flight, in send order
	byID     map[uint64]*call // the same requests, by ID
	silent   map[uint64]bool  // requests that get a response only on error
	window   int64
	requests int
	bytes    int64 // payload bytes in flight
	limits   proto.Limits

	// Ready is called when the connection is usable. gone is called when it is lost, after the
	// requests in flight have been notified.
	Ready func()
	Gone  func()
	// Pushed handles DELIVER, and Leased handles LEASED.
	Pushed func(id uint64, m *proto.DeliverPush)
	Leased func(id uint64, m *proto.LeasedPush)
	Closed bool // permanently
}

// call is a request in flight. done is called for each response frame, or with an error, or with
// neither if the connection is lost.
type call struct {
	id      uint64
	command proto.Command
	bytes   int64
	sentAt  int64
	done    func(m proto.Message, e *proto.Error)
}

func (c *Cluster) NewConn(name string, n *world.Node) *Conn {
	p := &Conn{World: c.World, Node: n, Name: name, byID: map[uint64]*call{}, silent: map[uint64]bool{}}
	c.Conns = append(c.Conns, p)
	return p
}

// Connect opens a connection after a while.
func (p *Conn) Connect(wait int64) {
	p.World.After(wait, func() {
		if !p.Closed {
			p.Wire = p.World.Dial(p.Node, p, false)
		}
	})
}

func (p *Conn) Connected() {
	p.in, p.Open, p.bytes = nil, false, 0
	p.window, p.requests = 4096, 8
	p.Request(&proto.HelloRequest{Magic: proto.Magic, ClientName: p.Name},
		func(m proto.Message, e *proto.Error) {
			if m, ok := m.(*proto.HelloResponse); ok {
				p.Open = true
				p.window, p.requests, p.limits = int64(m.WindowBytes), int(m.WindowRequests),
					m.Limits
				if p.Ready != nil {
					p.Ready()
				}
			}
		})
}

// HasRoom reports whether a request of the given size fits in the window.
func (p *Conn) HasRoom(bytes int) bool {
	return p.Open && p.Wire != nil && len(p.Calls) < p.requests &&
		(p.bytes == 0 || p.bytes+int64(bytes) <= p.window)
}

// Request sends a request. It returns its id.
func (p *Conn) Request(m proto.Message, done func(proto.Message, *proto.Error)) uint64 {
	p.nextID++
	a := &call{id: p.nextID, command: m.Command(), bytes: int64(m.Size()),
		sentAt: p.World.Clock.Elapsed, done: done}
	p.Calls = append(p.Calls, a)
	p.byID[a.id] = a
	p.bytes += a.bytes
	p.World.Count(countRequests)
	p.Wire.Send(proto.AppendFrame(nil, a.id, m))
	return a.id
}

// Notify sends a request that has no response.
func (p *Conn) Notify(m proto.Message) {
	p.nextID++
	p.silent[p.nextID] = true
	p.Wire.Send(proto.AppendFrame(nil, p.nextID, m))
}

func (p *Conn) settle(a *call) {
	delete(p.byID, a.id)
	p.bytes -= a.bytes
	for i := range p.Calls {
		if p.Calls[i] == a {
			p.Calls = append(p.Calls[:i], p.Calls[i+1:]...)
			return
		}
	}
}

func (p *Conn) Received(b []byte) {
	p.in = append(p.in, b...)
	for p.Wire != nil {
		h, ok, err := proto.DecodeFrameHeader(p.in, 256<<20)
		if err != nil {
			p.World.Fail("%s: the node sent a broken frame: %v", p.Name, err)
			return
		}
		if !ok || len(p.in) < h.FrameBytes() {
			return
		}
		payload := p.in[proto.FrameHeaderBytes:h.FrameBytes()]
		p.in = p.in[h.FrameBytes():]
		p.frame(h, payload)
		if p.World.Failed != nil {
			return
		}
	}
}

func (p *Conn) frame(h proto.FrameHeader, payload []byte) {
	w := p.World
	if a := p.byID[h.RequestID]; a != nil && w.Plan.Pressure != nil {
		p.countRejections(a.command, payload)
	}
	if h.RequestID&proto.ServerIDBit != 0 && h.Command != proto.CommandDeliver {
		switch h.Command {
		case proto.CommandPing:
			var m proto.PingRequest
			if p.decode(h, payload, &m) {
				p.Wire.Send(proto.AppendFrame(nil, h.RequestID,
					&proto.PingResponse{Opaque: m.Opaque}))
			}
		case proto.CommandCredit:
			var m proto.CreditPush
			if p.decode(h, payload, &m) {
				p.window, p.requests = int64(m.WindowBytes), int(m.WindowRequests)
			}
		default:
			w.Fail("%s: the node asks %v", p.Name, h.Command)
		}
		return
	}
	switch h.Command {
	case proto.CommandDeliver:
		var m proto.DeliverPush
		if p.decode(h, payload, &m) && p.Pushed != nil {
			p.Pushed(h.RequestID, &m)
		}
		return
	case proto.CommandLeased:
		var m proto.LeasedPush
		if p.decode(h, payload, &m) && p.Leased != nil {
			p.Leased(h.RequestID, &m)
		}
		return
	case proto.CommandError:
		m := new(proto.Error)
		if !p.decode(h, payload, m) {
			return
		}
		p.SawError(m)
		if h.RequestID == 0 {
			return // a connection-level error; the connection closes
		}
		if p.silent[h.RequestID] {
			delete(p.silent, h.RequestID)
			return
		}
		if a := p.byID[h.RequestID]; a != nil {
			p.settle(a)
			a.done(nil, m)
			return
		}
		w.Fail("%s: an error for request %d, which is not under way: %v", p.Name, h.RequestID, m)
		return
	}
	a := p.byID[h.RequestID]
	if a == nil || a.command != h.Command || !h.Answer {
		w.Fail("%s: an answer to %v %d, which is not under way", p.Name, h.Command, h.RequestID)
		return
	}
	m := proto.NewResponse(h.Command)
	if !p.decode(h, payload, m) {
		return
	}
	if m, ok := m.(*proto.FetchResponse); !ok || !m.More {
		p.settle(a)
	}
	a.done(m, nil)
}

// movedText is in an error that only the broker's threads may see.
var movedText = []byte(mail.ErrMoved.Text)

func (p *Conn) decode(h proto.FrameHeader, payload []byte, m proto.Message) bool {
	if bytes.Contains(payload, movedText) {
		p.World.Fail("%s: %v reveals a move between shards", p.Name, h.Command)
	}
	if err := m.Decode(payload); err != nil {
		p.World.Fail("%s: %v of the node does not decode: %v", p.Name, h.Command, err)
		return false
	}
	return true
}

func (p *Conn) Lost() {
	p.Wire, p.Open, p.in = nil, false, nil
	waiting := p.Calls
	p.Calls, p.bytes = nil, 0
	clear(p.byID)
	clear(p.silent)
	for _, a := range waiting {
		a.done(nil, nil)
	}
	if p.Gone != nil {
		p.Gone()
	}
	if !p.Closed {
		p.Connect(p.World.Between(1e6, 300e6))
	}
}

// Close closes the peer permanently.
func (p *Conn) Close() {
	p.Closed = true
	if p.Wire != nil {
		wire := p.Wire
		wire.HangUp(false)
		p.Lost()
	}
}

// SawError checks every error that a client receives.
func (p *Conn) SawError(e *proto.Error) {
	w := p.World
	w.Note("error", int64(e.Code), int64(p.Node.ID))

	switch e.Code {
	case proto.CodeInternal, proto.CodeMalformedRequest, proto.CodeWindowExceeded,
		proto.CodeFrameTooLarge, proto.CodeHandshakeRequired:
		if e.Code == proto.CodeHandshakeRequired && p.Wire != nil {
			return // its HELLO was too slow
		}
		w.Fail("%s is told %v", p.Name, e)
	}
}

// IsTransient reports whether an error is transient, so that the request may be retried.
func IsTransient(e *proto.Error) bool {
	switch e.Code {
	case proto.CodeOverloaded, proto.CodeTimedOut, proto.CodeStorageError, proto.CodeStorageFull,
		proto.CodePartitionUnavailable:
		return true
	}
	return e.Code.Retriable()
}

// Abandon drops the connection. Requests already sent on it may still arrive.
func (p *Conn) Abandon() {
	if p.Wire != nil {
		p.Wire.HangUp(false)
		p.Lost()
	}
}
