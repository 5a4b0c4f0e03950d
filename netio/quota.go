package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Byte rate quotas work by delaying. A producer's acknowledgments are held back, so its window
// fills. A consumer's connection reports Full, so its session stops fetching records
// (fetch_quota.go).

// throttle holds a connection's work that is delayed by a quota.
type throttle struct {
	acks     core.ElasticQueue[heldAck] // bounded by the session's limit on requests in flight
	reading  bool                       // the session has been told that the connection is Full
	resumeAt int64                      // while reading is set, when the first of its readers may continue
	fetches  QuotaReader                // for all reads outside of subscriptions
}

type heldAck struct {
	response mail.Response
	shard    core.ShardID
	due      int64
}

// ErrQuota rejects a request from a principal that is too far over its quota.
var ErrQuota = &proto.Error{Code: proto.CodeOverloaded, WaitMs: 1000,
	Text: "the principal has exceeded its byte rate quota"}

// chargeProduce charges a batch to the quota, or rejects it.
func (c *Conn) chargeProduce(bytes int) *proto.Error {
	p, r := c.Principal, c.reactor
	if p.meter.produce.debt(r.now) > QuotaDelayMax {
		r.Stats.Throttled++
		return ErrQuota
	}
	p.meter.produce.charge(r.now, bytes, p.quota.ProduceBytes)
	return nil
}

// holdAck delays an acknowledgment while its principal is over its quota, and reports whether it
// did.
func (c *Conn) holdAck(shard core.ShardID, a *mail.Response) bool {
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

// unthrottle releases work whose delay has passed. During shutdown, it releases all
// acknowledgments.
func (c *Conn) unthrottle() {
	r, t := c.reactor, &c.throttle
	for t.acks.Len() > 0 && c.Open() && (t.acks.Front().due <= r.now || r.phase != Serving) {
		held := t.acks.Pop()
		c.session.HandleResponse(held.shard, &held.response)
	}
	if t.reading && c.Open() && (t.resumeAt <= r.now || c.FetchQuota() == 0) {
		t.reading = false
		c.session.Resume()
	}
}
