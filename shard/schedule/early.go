package schedule

import (
	"bytes"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// This file delivers a message before it is due. The lister finds the message, and the releaser adds it
// to a round of delivery. The log entry of that round also cancels the original, so a crash can neither
// lose the message nor deliver it twice.
//
// A message is identified by its key or ID and its due time, so messages that share all three can't be delivered
// early.

// earlyDelivery is the state of one such request.
type earlyDelivery struct {
	proto.EarlyDelivery
	exact   bool // the due time helps to identify the message, which is then canceled by its offset
	matches int
	found   message // a copy of the last match
}

// deliverEarly starts the search for a message.
func (l *lister) deliverEarly(r *mail.Request, body *proto.CancelScheduledRequest) *proto.Error {
	size := len(body.Deliver.Message.Value)
	if body.All || len(body.Matches) > 0 || size > proto.CancelBytesMax {
		return proto.CodeInvalidRequest.Errorf("a request to deliver a message can have a key or ID of up to %d bytes, and cannot also cancel messages",
			proto.CancelBytesMax)
	}
	e, after := &earlyDelivery{EarlyDelivery: *body.Deliver}, state.Start
	if err := requireLevel(l.writer, core.LevelOperations, "delivering a message without a key or ID early"); err == nil {
		e.exact, after = true, state.Position{Due: e.DueMs - 1, Offset: math.MaxInt64}
	} else if size == 0 {
		return err
	}
	check := func(m message) bool { return e.check(m, &l.content) }
	return l.push(r, &page{messagesMax: 1, early: e, check: check, runs: cursors{writer: l.writer, after: after}})
}

// check examines a message, and reports whether the search continues. It must rule out a second match.
// An empty key or ID matches only the messages that have neither.
func (e *earlyDelivery) check(m message, c *content) bool {
	if e.exact && m.Due > e.DueMs {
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
	if r.wake(); !r.stage.makeRoom(&p.early.found) {
		return
	}
	r.lister.searched = nil
	e, response := p.early, &proto.CancelScheduledResponse{}
	p.response = response
	switch {
	case p.Expired():
	case e.matches > 1:
		p.respond(proto.CodeInvalidRequest.Errorf("several scheduled messages have the key or ID %s, and only a message with a unique one can be delivered early",
			core.Quote(string(e.Message.Value))))
	case e.matches == 0 || e.found.Due != e.DueMs || !r.isPending(e.found):
		p.respond(nil)
	case e.found.Due <= now: // it is delivered anyway
		response.Delivered = true
		p.respond(nil)
	case r.table.Cancels.Bytes+len(e.Message.Value)+state.CancelBytesExtra > cancelBytesMax:
		p.respond(errCancels)
	default:
		r.content.decode(e.found)
		r.content.Timestamp = max(0, now)
		r.stage.add(&r.content, state.LaneDelayed)
		if e.exact {
			r.change.ops.CancelOne(e.found.Offset)
		} else {
			r.change.ops.Cancel(e.Message, e.found.Offset+1)
		}
		response.Delivered, r.change.request = true, &p.request
	}
}
