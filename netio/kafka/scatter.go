package kafka

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// changesInFlightMax limits the metadata changes of one request that are in flight, because all
// clients share their queue. It also limits the parts whose responses can be large.
const changesInFlightMax = 2

// parts is a request that is split into several shard requests.
type parts interface {
	// build fills in a part's shard request, or returns an error. It may be called again for the
	// same part if the request could not be sent.
	build(part int, q *mail.Request) *proto.Error
	// done stores a part's response or error.
	done(part int, a *mail.Response, e *proto.Error)
}

// scatter serves an exchange with a netio.Scatter, and calls next when all parts have finished.
type scatter struct {
	netio.Scatter
	session *session
	number  uint32 // of the exchange
	isAdmin bool   // its parts go to the metadata shard
	parts   parts
	next    func()
}

var _ call = (*scatter)(nil)

// scatter starts serving the oldest exchange as count parts. next is responsible for responding.
func (s *session) scatter(count int, p parts, next func()) {
	c := s.newScatter(count, p, next)
	s.call = c
	c.resume()
}

func (s *session) newScatter(count int, p parts, next func()) *scatter {
	c := &scatter{session: s, number: s.first, parts: p, next: next}
	c.Scatter = netio.NewScatter(count, c)
	return c
}

// resume sends more parts, and finishes the request after the last one.
func (c *scatter) resume() {
	s := c.session
	switch c.Advance() {
	case netio.ScatterBlocked:
		s.conn.AwaitTurn()
	case netio.ScatterDone:
		s.call = nil
		c.next()
	}
}

// SendPart implements netio.Parts.
func (c *scatter) SendPart(part int) (bool, *proto.Error) { return c.send(part, c.InFlight()) }

// send is SendPart, given the number of other parts in flight.
func (c *scatter) send(part, inFlight int) (bool, *proto.Error) {
	s := c.session
	q := mail.Request{ID: requestID(c.number, part), LeaderEpoch: -1,
		Received: s.reactor.Now(), Wait: s.reactor.settings.RequestTimeout}
	switch e := c.parts.build(part, &q); {
	case e != nil:
		return false, e
	case s.responseFull(&q):
		return false, netio.ErrOverloaded
	case (q.Kind == mail.RequestAdmin || hasLargeResponse(&q)) && inFlight >= changesInFlightMax:
		return false, nil
	case q.Kind == mail.RequestAdmin:
		c.isAdmin = true
		s.guardChange(&q)
	}
	return s.conn.TrySubmit(s.reactor.Shard(q.Partition), &q), nil
}

// PartDone implements netio.Parts.
func (c *scatter) PartDone(part int, a *mail.Response, e *proto.Error) {
	if e == nil {
		e = c.session.expandDescription(a)
	}
	if e != nil {
		c.session.reactor.Stats.Fail(e.Code)
		c.parts.done(part, nil, e)
		return
	}
	c.session.chargeResponse(responseBytes(a.Body))
	c.parts.done(part, a, nil)
}

func (c *scatter) handleResponse(shard core.ShardID, part int, a *mail.Response) {
	c.session.reactor.Return(shard, a.Batches)
	if c.isAdmin && c.resendIfOvertaken(part, a) {
		return
	}
	c.Receive(part, a)
	c.resume()
}

func (c *scatter) drop() {}

// admin fills in a request for the metadata shard.
func (s *session) admin(q *mail.Request, body any) *proto.Error {
	if s.rejectsForShutdown() {
		return errShuttingDown
	}
	q.Kind, q.Partition, q.Body = mail.RequestAdmin, core.MetadataPartition, body
	return nil
}
