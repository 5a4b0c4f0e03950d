package schedule

import (
	"bytes"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// searchMessagesMax is how many messages one request checks.
const searchMessagesMax = 16 * stepMessagesMax

// Found is the result of Find.
type Found struct {
	state.Position      // of the last message that was checked
	Match          bool // that message has the ID
	More           bool // the search was cut short
}

// Find searches the pending messages after a position for an ID. Unless it returns an error, the
// request later gets the response that respond returns.
func (s *Scheduler) Find(r *mail.Request, id []byte, after state.Position,
	respond func(Found) proto.Message) *proto.Error {
	l := &s.engine.lister
	last, checked := Found{}, 0
	check := func(m message) bool {
		l.content.decode(m)
		checked++
		last = Found{m.Position, bytes.Equal(l.content.id(), id), checked == searchMessagesMax}
		return !last.Match && !last.More
	}
	return l.push(r, &page{messagesMax: 1, check: check, found: func() proto.Message { return respond(last) },
		runs: cursors{writer: l.writer, after: after}})
}
