package proxy

import (
	"bufio"
	"io"
	"net"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

const (
	headerBytes   = 14
	frameBytesMax = 64 << 20
	tricklePieces = 100
)

type frame struct {
	proto.FrameHeader
	payload []byte
	transit time.Duration // how long forwarding it takes
}

func (f *frame) bytes() []byte {
	return append(proto.AppendFrameHeader(nil, f.FrameHeader, len(f.payload)), f.payload...)
}

// message is a pointer to a request, response or push.
type message[M any] interface {
	*M
	Decode([]byte) error
	AppendTo([]byte) []byte
}

// decode returns a frame's message, which is empty if the frame is malformed.
func decode[M any, P message[M]](f *frame) P {
	if m := P(new(M)); m.Decode(f.payload) == nil {
		return m
	}
	return new(M)
}

// rewrite changes a frame's message, unless the frame is malformed.
func rewrite[M any, P message[M]](f *frame, change func(P)) {
	if m := P(new(M)); m.Decode(f.payload) == nil {
		change(m)
		f.payload = m.AppendTo(nil)
	}
}

// link is a connection of the client, with its own to the broker. The proxy's lock guards it.
type link struct {
	*Proxy
	node           uint32
	client, server net.Conn
	held           []byte // answers that wait for Heal
	ended          bool
	closed         chan struct{} // closed when ended is set
	stalled        [2]bool       // by Direction
	pinged         time.Time     // when the client last sent a PING
	subscriptions  subscriptions
	rejections     map[uint64]*proto.Error // by request ID; see rejectPartitions
	evictions      map[uint64]uint64       // subscriptions by request ID; see rejectInPush
}

func (p *Proxy) serve(client net.Conn, node uint32) {
	defer client.Close()
	server, err := net.Dial("tcp", p.broker())
	if err != nil {
		return
	}
	l := &link{Proxy: p, node: node, client: client, server: server, closed: make(chan struct{}),
		subscriptions: subscriptions{current: map[subscribedKey]*subscribed{}}, rejections: map[uint64]*proto.Error{},
		evictions: map[uint64]uint64{}}
	p.mu.Lock()
	p.links[l] = true
	if p.state == "down" {
		l.cut()
	}
	p.mu.Unlock()
	go l.pump(FromBroker, server, client, l.respond)
	l.pump(ToBroker, client, server, l.request)
}

func (l *link) cut() {
	if !l.ended {
		close(l.closed)
	}
	l.ended = true
	l.client.Close()
	l.server.Close()
	delete(l.links, l)
}

// pump forwards the frames of one direction that pass lets through, as it leaves them.
func (l *link) pump(direction Direction, from, to net.Conn, pass func(*frame) bool) {
	reader := bufio.NewReaderSize(faultyReader{l, direction, from}, readBytes)
	for {
		f, err := readFrame(reader)
		l.mu.Lock()
		if err != nil || l.ended {
			l.cut()
			l.mu.Unlock()
			return
		}
		forward := l.state != "silent" && pass(f)
		l.mu.Unlock()
		if !forward {
			continue
		}
		if err := l.forward(to, f); err != nil {
			l.writeFailed()
		}
		l.confirm(f)
	}
}

// forward writes a frame. If it has a transit time, its pieces are spread evenly over that time.
func (l *link) forward(to net.Conn, f *frame) error {
	rest := f.bytes()
	for pieces := tricklePieces; f.transit > 0 && pieces > 1; pieces-- {
		n, err := to.Write(rest[:len(rest)/pieces])
		if err != nil {
			return err
		}
		rest = rest[n:]
		select {
		case <-time.After(f.transit / tricklePieces):
		case <-l.closed:
			return net.ErrClosed
		}
	}
	_, err := to.Write(rest)
	return err
}

func readFrame(r io.Reader) (*frame, error) {
	head := make([]byte, headerBytes)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	header, _, err := proto.DecodeFrameHeader(head, frameBytesMax)
	if err != nil {
		return nil, err
	}
	f := &frame{FrameHeader: header, payload: make([]byte, header.PayloadBytes())}
	_, err = io.ReadFull(r, f.payload)
	return f, err
}

func (l *link) request(f *frame) bool {
	if l.state == "http" {
		io.WriteString(l.client, "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n")
		return false
	}
	if f.RequestID == pingID {
		var pong proto.PingResponse
		if f.Answer && pong.Decode(f.payload) == nil && pong.Opaque == pingID {
			l.pongs++
		}
		return false
	}
	l.countRequest(f)
	if !l.lead(f) || !l.hurt(f, requestFaults) {
		return false
	}
	l.subscriptions.subscribe(f)
	return true
}

func (l *link) respond(f *frame) bool {
	if !l.deliver(f) {
		return false
	}
	l.countResponse(f)
	l.replaceErrors(f)
	if l.pushErrors(f) {
		return false
	}
	l.advertise(f)
	return l.hurt(f, responseFaults)
}

func (l *link) reject(f *frame, rejection *proto.Error) {
	l.client.Write(proto.AppendFrame(nil, f.RequestID, rejection))
}
