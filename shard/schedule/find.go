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

// search makes a page look for an ID instead of listing messages.
type search struct {
	Found
	id      []byte
	checked int
	respond func(Found) proto.Message
}

// Find searches the pending messages after a position for an ID. Unless it returns an error, the
// request later gets the response that respond returns.
func (s *Scheduler) Find(r *mail.Request, id []byte, after state.Position,
	respond func(Found) proto.Message) *proto.Error {
	l := &s.engine.lister
	return l.push(r, &page{messagesMax: 1, search: &search{id: id, respond: respond},
		runs: cursors{writer: l.writer, after: after}})
}

// check examines a message, and reports whether the search continues.
func (s *search) check(m message, c *content) bool {
	c.decode(m)
	s.checked++
	s.Found = Found{m.Position, bytes.Equal(c.id(), s.id), s.checked == searchMessagesMax}
	return !s.Match && !s.More
}
