package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// scatterInFlightMax bounds the parts of one request that are with shards at a time.
	scatterInFlightMax = 64

	// scatterPartsMax bounds the parts of one request: as many as a topic has partitions.
	scatterPartsMax = core.PartitionsPerTopicMax

	// scatterResultsMax bounds the results that one reactor gathers at a time: a few
	// bytes ask for the description of ten thousand partitions.
	scatterResultsMax = 16 * scatterPartsMax
)

// scatterIDBit marks the ids of the parts of a request that is scattered to many
// partitions. Ids of the wire have it clear.
const scatterIDBit = proto.ServerIDBit

// parts is a request that is answered partition by partition.
type parts interface {
	// build makes the request of a part, or says why there is none. It is called
	// again when the request found no room; sent follows when it did.
	build(i int, q *mail.Request) (core.ShardID, *proto.Error)
	sent(i int, q *mail.Request, shard core.ShardID)
	// failed and answered store what became of a part.
	failed(i int, e *proto.Error)
	answered(i int, a *mail.Answer)
	// finish is the answer when all parts are there.
	finish() proto.Message
}

// scatter spreads a request over the shards, a bounded number of parts at a
// time, and gathers what they answer.
//
// Invariant: answered parts + inFlight == next <= count.
type scatter struct {
	session  *session
	id       uint64 // of the wire
	token    uint32
	parts    parts
	count    int
	next     int
	inFlight int
	results  int  // counted in reactor.results
	blocked  bool // in session.blocked
}

// scatter begins one.
func (s *session) scatter(id uint64, count int, p parts) *scatter {
	s.scatterID = (s.scatterID + 1) & (1<<31 - 1)
	sc := &scatter{session: s, id: id, token: s.scatterID, parts: p, count: count}
	if s.scatters == nil {
		s.scatters = make(map[uint32]*scatter)
	}
	s.scatters[sc.token] = sc
	return sc
}

// gather is scatter for a request whose results are kept until all are there. It
// refuses the request and returns nil when the reactor gathers too many already.
func (s *session) gather(id uint64, count int, p parts) *scatter {
	r := s.reactor
	if r.results > 0 && r.results+count > scatterResultsMax {
		s.refuse(id, netio.ErrOverloaded)
		return nil
	}
	sc := s.scatter(id, count, p)
	sc.results = count
	r.results += count
	return sc
}

// dropScatters forgets the requests of a session that is gone.
func (s *session) dropScatters() {
	for _, sc := range s.scatters {
		s.reactor.results -= sc.results
	}
	s.scatters = nil
}

// partID is what a part is called in rings: the bit, the token, the part.
func (sc *scatter) partID(i int) uint64 {
	return scatterIDBit | uint64(sc.token)<<32 | uint64(uint32(i))
}

// advance sends parts until enough are under way, and ends the request with the last.
func (sc *scatter) advance() {
	s := sc.session
	if s.state != stateOpen || s.scatters[sc.token] != sc {
		return
	}
	for sc.next < sc.count && sc.inFlight < scatterInFlightMax {
		q := mail.Request{ID: sc.partID(sc.next), Received: s.reactor.Now()}
		shard, e := sc.parts.build(sc.next, &q)
		if e != nil {
			sc.parts.failed(sc.next, e)
			sc.next++
			continue
		}
		if !s.send(shard, &q) {
			// With parts under way the next answer tries again, else the next turn does.
			if sc.inFlight == 0 && !sc.blocked {
				sc.blocked = true
				s.blocked = append(s.blocked, sc)
				s.conn.AwaitTurn()
			}
			return
		}
		sc.parts.sent(sc.next, &q, shard)
		sc.next++
		sc.inFlight++
	}
	if sc.next == sc.count && sc.inFlight == 0 {
		delete(s.scatters, sc.token)
		s.reactor.results -= sc.results
		s.endPending(sc.id)
		if m := sc.parts.finish(); m != nil {
			s.push(sc.id, m)
		}
	}
}

// answered takes the answer to a part.
func (sc *scatter) answered(i int, a *mail.Answer) {
	core.Assert(sc.inFlight > 0 && i < sc.next, "each part of a request must get one response, after it was sent")
	sc.inFlight--
	if a.Err != nil {
		sc.parts.failed(i, a.Err)
	} else {
		sc.parts.answered(i, a)
	}
	sc.advance()
}

// answerScatter finds the scattered request that an answer belongs to.
func (s *session) answerScatter(a *mail.Answer) {
	if sc := s.scatters[uint32(a.ID>>32)&(1<<31-1)]; sc != nil {
		sc.answered(int(uint32(a.ID)), a)
	}
}
