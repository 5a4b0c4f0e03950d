package native

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

var errShuttingDown = &proto.Error{Code: proto.CodeShuttingDown,
	Text: "the broker is shutting down; connect to another broker, or try again later"}

// isLongPoll reports whether a command is a long poll, which waits for an event.
func isLongPoll(c proto.Command) bool { return c == proto.CommandFetch || c == proto.CommandHeartbeat }

// drain rejects long polls, because the events that they wait for may never happen.
func (s *session) drain() {
	s.drained = true
	s.checkWatch()
	var ids []uint64
	for _, entry := range s.inFlight.slots {
		if entry.used && isLongPoll(entry.command) {
			ids = append(ids, entry.id)
		}
	}
	slices.Sort(ids)
	s.rejected = make(map[uint64]struct{}, len(ids))
	for _, id := range ids {
		s.rejected[id] = struct{}{}
		delete(s.parked, id) // or it would resume and get a second response
		s.conn.Withdraw(id)
		s.reject(id, errShuttingDown)
	}
	s.delayed = core.ElasticQueue[mail.Request]{}
}

// Busy reports whether a response is outstanding.
func (s *session) Busy() bool { return s.inFlight.count > 0 }
