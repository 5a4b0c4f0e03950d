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

// link is a connection of the client, with its own to the broker. The proxy's lock guards it.
type link struct {
	*Proxy
	node           uint32
	client, server net.Conn
	held           []byte // answers that wait for Heal
	ended          bool
	closed         chan struct{} // closed when ended is set
	stalled        [2]bool       // by Direction
}

func (p *Proxy) serve(client net.Conn, node uint32) {
	defer client.Close()
	server, err := net.Dial("tcp", p.broker())
	if err != nil {
		return
	}
	l := &link{Proxy: p, node: node, client: client, server: server, closed: make(chan struct{})}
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
	seen := l.seen[f.Command]
	seen.requests++
	var produce proto.ProduceRequest
	if f.Command == proto.CommandProduce && produce.Decode(f.payload) == nil {
		if batch, err := proto.ParseBatch(produce.Batch); err == nil {
			seen.codec = batch.Codec()
		}
	}
	seen.guarded = hasMetadataEpoch(f)
	l.seen[f.Command] = seen
	return l.lead(f) && l.hurt(f, requestFaults)
}

// hasMetadataEpoch reports whether a request is a change that the broker would reject if it were delayed.
func hasMetadataEpoch(f *frame) bool {
	switch f.Command {
	case proto.CommandAlterTopic:
		var r proto.AlterTopicRequest
		return r.Decode(f.payload) == nil && r.MetadataEpoch > 0
	case proto.CommandDeleteTopic:
		var r proto.DeleteTopicRequest
		return r.Decode(f.payload) == nil && r.MetadataEpoch > 0
	case proto.CommandAlterQueue:
		var r proto.AlterQueueRequest
		return r.Decode(f.payload) == nil && r.MetadataEpoch > 0
	}
	return false
}

func (l *link) respond(f *frame) bool {
	seen := l.seen[f.Command]
	seen.responseBytes += len(f.payload)
	l.seen[f.Command] = seen
	l.advertise(f)
	return l.hurt(f, responseFaults)
}

func (l *link) reject(f *frame, rejection *proto.Error) {
	l.client.Write(proto.AppendFrame(nil, f.RequestID, rejection))
}
