package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A quota of bytes delays. Acknowledgements are held back, so that the producer's window fills; a
// reader's connection counts as Full, so that its session asks for no more records.

// throttle is what waits on a connection because of a quota.
type throttle struct {
	acks    core.Queue[heldAck] // bounded by the requests that the session lets be unanswered
	reading bool                // the session has been told that the connection is Full
}

type heldAck struct {
	answer mail.Answer
	shard  core.ShardID
	due    int64
}

// ErrQuota refuses who is too far ahead of a quota.
var ErrQuota = &proto.Error{Code: proto.CodeOverloaded, WaitMs: 1000,
	Text: "the principal has exceeded its byte rate quota"}

// chargeProduce counts a batch, or refuses it.
func (c *Conn) chargeProduce(bytes int) *proto.Error {
	p, r := c.Principal, c.reactor
	if p.meter.produce.debt(r.now) > QuotaDelayMax {
		r.Stats.Throttled++
		return ErrQuota
	}
	p.meter.produce.charge(r.now, bytes, p.quota.ProduceBytes)
	return nil
}

// holdAck keeps an acknowledgement while its principal is in debt, and says whether it did.
func (c *Conn) holdAck(shard core.ShardID, a *mail.Answer) bool {
	p, r, debt := c.Principal, c.reactor, int64(0)
	if p.quota.ProduceBytes != 0 && r.phase == Serving {
		debt = p.meter.produce.debt(r.now)
	}
	if debt <= 0 && c.throttle.acks.Len() == 0 {
		return false
	}
	r.Stats.Throttled++
	c.throttle.acks.Push(heldAck{*a, shard, r.now + min(debt, QuotaDelayMax)})
	return true
}

// FetchQuota is how many bytes of batches the connection's principal may read in a second; 0 is no
// bound.
func (c *Conn) FetchQuota() uint64 { return c.Principal.quota.FetchBytes }

// ChargeFetch counts bytes of batches against that. SendRecords does so for those that it is given.
func (c *Conn) ChargeFetch(bytes int) {
	if rate := c.FetchQuota(); rate != 0 {
		c.Principal.meter.fetch.charge(c.reactor.now, bytes, rate)
	}
}

// overFetchQuota says whether the session has to wait for its Room.
func (c *Conn) overFetchQuota() bool {
	if c.FetchQuota() == 0 || c.Principal.meter.fetch.debt(c.reactor.now) <= 0 {
		return false
	}
	if !c.throttle.reading {
		c.throttle.reading = true
		c.reactor.Stats.Throttled++
	}
	return true
}

// unthrottle lets on what has waited long enough; at a shutdown all acknowledgements.
func (c *Conn) unthrottle() {
	r, t := c.reactor, &c.throttle
	for t.acks.Len() > 0 && c.Open() && (t.acks.Front().due <= r.now || r.phase != Serving) {
		held := t.acks.Pop()
		c.session.Answer(held.shard, &held.answer)
		t.acks.Rest()
	}
	if t.reading && c.Open() && !c.overFetchQuota() {
		t.reading = false
		c.session.Room()
	}
}
