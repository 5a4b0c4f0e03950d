package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// scatterInFlightMax limits the parts of one request that are in flight to shards.
const scatterInFlightMax = 64

// changesInFlightMax is that limit for metadata changes, whose queue all clients share.
const changesInFlightMax = 2

// parts is a request that is split into several shard requests.
type parts interface {
	// build fills in a part's shard request, or returns an error. It may be called again for the
	// same part if the request could not be sent.
	build(part int, q *mail.Request) (core.ShardID, *proto.Error)
	// done stores a part's response or error.
	done(part int, a *mail.Answer, e *proto.Error)
	// finish builds the response. It returns nil if it has started another step that will respond.
	finish() kmsg.Response
}

// scatter sends a request's parts to the shards with bounded concurrency, and responds when all of
// them have finished.
type scatter struct {
	session  *session
	number   uint32 // of the exchange
	parts    parts
	count    int
	next     int
	inFlight int
}

var _ call = (*scatter)(nil)

// scatter starts serving the oldest exchange as count parts.
func (s *session) scatter(count int, p parts) {
	c := &scatter{session: s, number: s.first, parts: p, count: count}
	s.call = c
	c.resume()
}

// resume sends parts up to the in-flight limit, and finishes the request after the last one.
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

// admin fills in a request for the metadata shard.
func (s *session) admin(q *mail.Request, m proto.Message) (core.ShardID, *proto.Error) {
	if s.reactor.Phase() != netio.Serving {
		return 0, errShuttingDown
	}
	q.Kind, q.Partition, q.Body = mail.RequestAdmin, core.MetadataPartition, m
	return s.reactor.Shard(core.MetadataPartition), nil
}
