package schedule

import (
	"bytes"
	"cmp"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// This file delivers or cancels one message before it is due. The lister finds the message, and the releaser adds it
// to a round of delivery. The log entry of that round also cancels the original, so a crash can neither
// lose the message nor deliver it twice. A cancellation is the same without the delivery.
//
// A message is identified by its key or ID and its due time, so messages that share all three can't be handled
// one by one.

// earlyDelivery is the state of one such request.
type earlyDelivery struct {
	proto.EarlyDelivery
	deliver bool // otherwise the message is only canceled
	matches int
	found   message // a copy of the last match
}

// findEarly starts the search for a message.
func (l *lister) findEarly(r *mail.Request, body *proto.CancelScheduledRequest) *proto.Error {
	e := &earlyDelivery{EarlyDelivery: *cmp.Or(body.Deliver, body.One), deliver: body.Deliver != nil}
	size := len(e.Message.Value)
	if body.All || len(body.Matches) > 0 || e.deliver && body.One != nil || size > proto.CancelBytesMax {
		return proto.CodeInvalidRequest.Errorf("a request to deliver or cancel one message can have a key or ID of up to %d bytes, and cannot also cancel other messages",
			proto.CancelBytesMax)
	}
	after := state.Position{Due: e.DueMs - 1, Offset: math.MaxInt64}
	check := func(m message) bool { return e.check(m, &l.content) }
	return l.push(r, &page{messagesMax: 1, early: e, check: check, runs: cursors{writer: l.writer, after: after}})
}

// check examines a message, and reports whether the search continues. It must rule out a second match.
// An empty key or ID matches only the messages that have neither.
func (e *earlyDelivery) check(m message, c *content) bool {
	if m.Due > e.DueMs {
		return false
	}
	c.decode(m)
	name := c.Key
	if e.Message.ByID {
		name = c.id()
	}
	if bytes.Equal(name, e.Message.Value) && (len(name) > 0 || len(c.Key)+len(c.id()) == 0) {
		e.matches, e.found = e.matches+1, message{m.Position, bytes.Clone(m.body)}
	}
	return e.matches < 2
}

// takeEarly adds the message that the lister has found to the round of delivery, or rejects its request.
func (r *releaser) takeEarly(now int64) {
	p := r.lister.searched
	if p == nil {
		return
	}
	if r.wake(); p.early.deliver && !r.stage.makeRoom(&p.early.found) {
		return
	}
	r.lister.searched = nil
	e, response := p.early, &proto.CancelScheduledResponse{}
	p.response = response
	switch {
	case p.Expired():
	case e.matches > 1:
		p.respond(proto.CodeInvalidRequest.Errorf("several scheduled messages have the key or ID %s, and only a message with a unique one can be selected",
			core.Quote(string(e.Message.Value))))
	case e.matches == 0 || e.found.Due != e.DueMs || !r.isPending(e.found):
		p.respond(nil)
	case e.found.Due <= now: // it is delivered anyway
		response.Delivered = e.deliver
		p.respond(nil)
	case r.table.Cancels.Bytes+len(e.Message.Value)+state.CancelBytesExtra > cancelBytesMax:
		p.respond(errCancels)
	default:
		if e.deliver {
			r.content.decode(e.found)
			r.content.Timestamp = max(0, now)
			r.stage.add(&r.content, state.LaneDelayed)
		}
		r.change.ops.CancelOne(e.found.Offset)
		response.Delivered, response.Canceled, r.change.request = e.deliver, !e.deliver, &p.request
	}
}
