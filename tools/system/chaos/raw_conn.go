package main

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// rawConnTimeout bounds every read and write of a line.
const rawConnTimeout = time.Minute

// rawConn is a bare connection to the broker: it repeats nothing and hides nothing, so that each
// answer can be judged.
type rawConn struct {
	conn net.Conn
}

func dialRawConn(address string) (*rawConn, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	l := &rawConn{conn: conn}
	if err := l.send(1, &proto.HelloRequest{Magic: proto.Magic, ClientName: "chaos"}); err != nil {
		return nil, errors.Join(err, l.close())
	}
	h, payload, err := l.next()
	if err == nil && h.Command != proto.CommandHello {
		err = rejectionOf(h, payload)
	}
	if err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

func (l *rawConn) close() error { return l.conn.Close() }

func (l *rawConn) send(id uint64, m proto.Message) error {
	l.conn.SetWriteDeadline(time.Now().Add(rawConnTimeout))
	_, err := l.conn.Write(proto.AppendFrame(nil, id, m))
	return err
}

// next is the next frame; what the broker asks of its own accord is left out.
func (l *rawConn) next() (proto.FrameHeader, []byte, error) {
	for {
		l.conn.SetReadDeadline(time.Now().Add(rawConnTimeout))
		h, payload, err := link.ReadFrame(l.conn)
		if err != nil || h.Answer || h.RequestID&proto.ServerIDBit == 0 {
			return h, payload, err
		}
	}
}

// askOnce sends a request on a new connection, and returns its error.
func askOnce(address string, request proto.Message) error {
	conn, err := dialRawConn(address)
	if err != nil {
		return err
	}
	defer conn.close()
	if err := conn.send(2, request); err != nil {
		return err
	}
	h, payload, err := conn.next()
	if err == nil && h.Command != request.Command() {
		return rejectionOf(h, payload)
	}
	return err
}

// rejectionOf is the error that a frame carries.
func rejectionOf(h proto.FrameHeader, payload []byte) error {
	if h.Command != proto.CommandError {
		return fmt.Errorf("answered with %v", h.Command)
	}
	return link.DecodeError(payload)
}

// produceRequest is one message as a batch of its own, without a producer id.
func produceRequest(topic pulsemq.TopicID, partition uint32, value []byte) (*proto.ProduceRequest,
	error) {
	var builder proto.BatchBuilder
	builder.Reset(proto.CodecNone)
	if err := builder.Append(&proto.Record{Timestamp: time.Now().UnixMilli(),
		Value: value}); err != nil {
		return nil, err
	}
	batch, err := builder.Build()
	if err != nil {
		return nil, err
	}
	return &proto.ProduceRequest{TopicID: topic, Partition: partition, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: batch}, nil
}

// pipeline keeps messages under way on a line and notes what becomes of each.
type pipeline struct {
	*rawConn
	topic  pulsemq.TopicID
	ledger *ledger
	size   int // of a value

	window chan struct{}
	ended  chan struct{} // closed when the broker has ended the connection

	mu       sync.Mutex
	writer   uint64
	under    map[uint64]stamp // by request id
	acked    int
	rejected map[proto.Code]int
	faults   []string
	farewell error // what the broker said about the connection, if it did
}

// newPipeline begins to listen for responses.
func newPipeline(address string, topic pulsemq.TopicID, l *ledger, writer uint64, window,
	size int) (*pipeline, error) {
	dialled, err := dialRawConn(address)
	if err != nil {
		return nil, err
	}
	p := &pipeline{rawConn: dialled, topic: topic, ledger: l, size: size, writer: writer,
		window: make(chan struct{}, window),
		ended:  make(chan struct{}), under: map[uint64]stamp{}, rejected: map[proto.Code]int{}}
	go p.listen()
	return p, nil
}

// pump sends until stop is closed or the connection ends.
func (p *pipeline) pump(stop <-chan struct{}) error {
	for {
		select {
		case <-stop:
			return nil
		case <-p.ended:
			return nil
		case p.window <- struct{}{}:
		}
		s := p.ledger.next(p.writer)
		m, err := produceRequest(p.topic, p.ledger.partition, s.value(p.size))
		if err != nil {
			return err
		}
		id := s.number + 100
		p.mu.Lock()
		p.under[id] = s
		p.mu.Unlock()
		if p.send(id, m) != nil {
			return nil // the listener says why
		}
	}
}

func (p *pipeline) listen() {
	defer close(p.ended)
	for {
		h, payload, err := p.next()
		if err != nil {
			return
		}
		p.mu.Lock()
		s, asked := p.under[h.RequestID]
		switch {
		case h.RequestID == 0:
			p.farewell = rejectionOf(h, payload)
		case !asked:
			p.faults = append(p.faults,
				fmt.Sprintf("an answer to request %d, which was never sent or is answered",
					h.RequestID))
		case h.Command == proto.CommandProduce:
			var r proto.ProduceResponse
			if err := r.Decode(payload); err != nil {
				p.faults = append(p.faults, err.Error())
				break
			}
			p.acked++
			p.ledger.ack(s, r.BaseOffset, "")
		default:
			code, ok := proto.CodeOf(rejectionOf(h, payload))
			if !ok || !code.Retriable() {
				p.faults = append(p.faults, fmt.Sprintf("%v was refused for good: %v", s,
					rejectionOf(h, payload)))
			}
			p.rejected[code]++
		}
		if asked {
			delete(p.under, h.RequestID)
			<-p.window
		}
		p.mu.Unlock()
	}
}

// outcome is what has become of what was sent on a pipeline.
type outcome struct {
	acked    int
	rejected map[proto.Code]int
	pending  int
	farewell error    // what the broker said about the connection
	faults   []string // what should not have been
}

func (p *pipeline) outcome() outcome {
	p.mu.Lock()
	defer p.mu.Unlock()
	return outcome{p.acked, p.rejected, len(p.under), p.farewell, p.faults}
}
