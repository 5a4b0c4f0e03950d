package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// scatterInFlightMax bounds the parts of one request that are with shards at a time.
const scatterInFlightMax = 64

// changesInFlightMax does so for changes of the metadata, whose queue all clients share.
const changesInFlightMax = 2

// parts is a request that shards answer part by part.
type parts interface {
	// build makes the request of a part, or says why there is none. It is called again when the
	// request found no room.
	build(part int, q *mail.Request) (core.ShardID, *proto.Error)
	// done stores what became of a part: the answer, or why there is none.
	done(part int, a *mail.Answer, e *proto.Error)
	// finish makes the answer; nil when it has begun something else that will.
	finish() kmsg.Response
}

// scatter spreads a request over the shards, a bounded number of parts at a time, and answers when
// all parts are there.
type scatter struct {
	session  *session
	number   uint32 // of the exchange
	parts    parts
	count    int
	next     int
	inFlight int
}

var _ call = (*scatter)(nil)

// scatter begins the oldest exchange.
func (s *session) scatter(count int, p parts) {
	c := &scatter{session: s, number: s.first, parts: p, count: count}
	s.call = c
	c.resume()
}

// resume sends parts until enough are under way, and ends the request with the last.
func (c *scatter) resume() {
	s := c.session
	for c.next < c.count && c.inFlight < scatterInFlightMax {
		q := mail.Request{ID: requestID(c.number, c.next), LeaderEpoch: -1,
			Received: s.reactor.Now(), Wait: s.reactor.settings.RequestTimeout}
		shard, e := c.parts.build(c.next, &q)
		if e == nil && s.outgrown(&q) {
			e = netio.ErrOverloaded
		}
		if e != nil {
			c.fail(c.next, e)
			c.next++
			continue
		}
		if q.Kind == mail.RequestAdmin && c.inFlight >= changesInFlightMax {
			return
		}
		if !s.conn.Ask(shard, &q) {
			if c.inFlight == 0 {
				s.conn.AwaitTurn()
			}
			return
		}
		c.next++
		c.inFlight++
	}
	if c.next == c.count && c.inFlight == 0 {
		s.call = nil
		if response := c.parts.finish(); response != nil {
			s.answer(response)
		}
	}
}

func (c *scatter) fail(part int, e *proto.Error) {
	c.session.reactor.Stats.Fail(e.Code)
	c.parts.done(part, nil, e)
}

func (c *scatter) answer(shard core.ShardID, part int, a *mail.Answer) {
	c.session.reactor.Return(shard, a.Batches)
	core.Assert(c.inFlight > 0 && part < c.next, "each part of a request must get one response, after it was sent")
	c.inFlight--
	if a.Err != nil {
		c.fail(part, a.Err)
	} else {
		c.session.chargeResponse(answerBytes(a.Body))
		c.parts.done(part, a, nil)
	}
	c.resume()
}

func (c *scatter) drop() {}

// admin makes a request for the shard of the metadata.
func (s *session) admin(q *mail.Request, m proto.Message) (core.ShardID, *proto.Error) {
	if s.reactor.Phase() != netio.Serving {
		return 0, errShuttingDown
	}
	q.Kind, q.Partition, q.Body = mail.RequestAdmin, core.MetadataPartition, m
	return s.reactor.Shard(core.MetadataPartition), nil
}
