package metadata

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// createArchive handles mail.MessageCreateArchive. It makes one change at a time, because all of a
// topic's partitions may ask at once.
func (s *Service) createArchive(m *mail.Message) {
	from, requestID := m.From, m.RequestID
	if !s.ready || s.shard.Stopping || s.shard.Now < s.archiveBusyUntil {
		return // the sender repeats the request
	}
	respond := func(err *proto.Error) {
		var response mail.Message
		if s.archiveBusyUntil = 0; err != nil && err.Code != proto.CodeTopicExists {
			response.Code, response.Body = err.Code, []byte(err.Text)
		}
		s.shard.RespondToRPC(from, requestID, response)
	}
	command, err := s.state.PlanArchive(m.Topic.ID, s.shard.Ports.TopicIDs(), s.shard.Options.Rules)
	if err != nil || command == nil {
		respond(err)
		return
	}
	s.archiveBusyUntil = s.shard.Now + int64(s.shard.Options.RequestTimeout)
	if err = s.checkMemory(command); err == nil {
		err = s.submit(&change{service: s, command: command, done: respond})
	}
	if err != nil {
		respond(err)
	}
}
