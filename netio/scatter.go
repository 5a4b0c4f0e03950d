package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// ScatterInFlightMax limits the parts of one request that are in flight to shards.
const ScatterInFlightMax = 64

// Parts is a client request that is split into several shard requests, usually one per partition.
// Each protocol implements it.
type Parts interface {
	// SendPart sends a part's shard request. It returns an error if the part has failed, or false
	// if the part cannot be sent yet. In the latter case it is called again for the same part.
	SendPart(part int) (sent bool, e *proto.Error)
	// PartDone stores a part's response or, if e is not nil, its error. It is called once per part.
	PartDone(part int, a *mail.Response, e *proto.Error)
}

// ScatterState tells the owner of a Scatter what to do next.
type ScatterState uint8

const (
	// ScatterWaiting means that parts are in flight. Call Advance after the next response.
	ScatterWaiting ScatterState = iota
	// ScatterBlocked means that no part is in flight and the next one cannot be sent. No response
	// will arrive, so call Advance in the next turn.
	ScatterBlocked
	// ScatterDone means that every part has a result.
	ScatterDone
)

// Scatter sends the parts of a request to the shards in order, with bounded concurrency.
//
// Invariant: finished parts + inFlight == next <= count.
type Scatter struct {
	parts    Parts
	count    int
	next     int
	inFlight int
}

// NewScatter returns a Scatter for a request with count parts. Call Advance to start it.
func NewScatter(count int, parts Parts) Scatter { return Scatter{parts: parts, count: count} }

// InFlight returns the number of parts that are waiting for a response.
func (s *Scatter) InFlight() int { return s.inFlight }

// Advance sends parts up to the in-flight limit.
func (s *Scatter) Advance() ScatterState {
	for s.next < s.count && s.inFlight < ScatterInFlightMax {
		sent, e := s.parts.SendPart(s.next)
		switch {
		case e != nil:
			s.parts.PartDone(s.next, nil, e)
		case sent:
			s.inFlight++
		case s.inFlight == 0:
			return ScatterBlocked
		default:
			return ScatterWaiting
		}
		s.next++
	}
	if s.inFlight > 0 {
		return ScatterWaiting
	}
	return ScatterDone
}

// Receive records a shard's response for one part. Call Advance afterward.
func (s *Scatter) Receive(part int, a *mail.Response) {
	core.Assert(s.inFlight > 0 && part < s.next,
		"each part of a request must get one response, after it was sent")
	s.inFlight--
	s.parts.PartDone(part, a, a.Err)
}
