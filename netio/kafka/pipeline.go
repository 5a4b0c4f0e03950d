package kafka

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Responses are sent in request order.

// begin queues an exchange for a new request. It returns nil if too many are in flight.
func (s *session) begin(h header) *exchange {
	if s.exchanges.Len() >= exchangesMax {
		s.end("the client has too many requests in flight", nil)
		return nil
	}
	x := s.reactor.getExchange(h.api)
	x.header, x.received, x.earliest = h, s.reactor.Now(), s.reactor.EarliestArrival()
	x.number = (s.first + uint32(s.exchanges.Len())) & numberMask
	s.exchanges.Push(x)
	return x
}

// countPart counts another topic or batch, and closes the connection if there are too many.
func (s *session) countPart() {
	if s.parts++; s.parts > partsMax {
		s.end("the client has too many batches in flight", nil)
	}
}

// advance sends the responses that are ready, and serves the next request in order.
func (s *session) advance() {
	defer s.applyBackpressure()
	for !s.ended && s.call == nil && s.exchanges.Len() > 0 {
		x := *s.exchanges.Front()
		if x.api == apiProduce {
			if !x.arrived || x.waiting > 0 {
				return
			}
			if !x.noResponse {
				s.respondToProduce(x)
			}
			s.finishExchange()
			continue
		}
		// A byte quota must not delay heartbeats.
		if s.conn.Congested() || s.conn.AwaitDrain() ||
			commandOf(x.api) == proto.CommandFetch && s.conn.Full() {
			return // until the client has read
		}
		if s.reactor.FlushDue() {
			s.conn.AwaitTurn()
			return
		}
		s.serve(x)
	}
}

// finishExchange removes the oldest exchange after its response has been sent.
func (s *session) finishExchange() {
	if s.ended {
		return
	}
	x := s.exchanges.Pop()
	s.first = (s.first + 1) & numberMask
	s.releaseHeld(x.held)
	s.parts -= len(x.topics) + len(x.parts)
	s.reactor.Stats.RecordResponse(commandOf(x.api), s.reactor.Now()-x.received)
	if x.memory.Large() {
		s.reactor.endReservation(x)
		s.reactor.wakeMemoryWait(s.conn.Principal)
	}
	s.reactor.putExchange(x)
}

// respond responds to the oldest exchange. It uses SendRecords even without records, because
// Conn.Send would overtake earlier responses.
func (s *session) respond(m kmsg.Response) {
	x := *s.exchanges.Front()
	if x.api != apiVersions {
		m.SetVersion(x.version)
		s.lookups.answered = true
	}
	b := slices.Grow(s.conn.Head(), x.responseBytes+x.responseBytes/16)
	w := writer{b: b, flexible: x.flexible && x.api != apiVersions}
	w.begin(x.header)
	w.b = m.AppendTo(w.b)
	binary.BigEndian.PutUint32(w.b[len(b):], uint32(len(w.b)-len(b)-4))
	s.conn.SendRecords(w.b, netio.Records{})
	s.finishExchange()
}
