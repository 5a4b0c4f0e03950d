package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A mirror connects only to the Kafka port, and Kafka's protocol can't describe a queue's state or export
// a password. So a ListOffsets request may carry one of a few native requests in the tagged field proto.KafkaExportTag.

// exportOf returns the native request in a Kafka request, or nil.
func exportOf(m kmsg.Request) (encoded []byte) {
	if m, ok := m.(*kmsg.ListOffsetsRequest); ok {
		m.UnknownTags.Each(func(tag uint32, value []byte) {
			if tag == proto.KafkaExportTag && len(value) > 0 {
				encoded = value
			}
		})
	}
	return encoded
}

func (s *session) export(encoded []byte) {
	p, response := &plan{session: s}, kmsg.NewPtrListOffsetsResponse()
	set := func(m proto.Message, e *proto.Error) {
		if e != nil {
			m = e
		}
		response.UnknownTags.Set(proto.KafkaExportTag, m.AppendTo([]byte{byte(m.Command())}))
	}
	done := func(a *mail.Response, e *proto.Error) {
		if e != nil {
			set(nil, e)
		} else {
			set(a.Body.(proto.Message), nil)
		}
	}
	switch command, payload := proto.Command(encoded[0]), encoded[1:]; command {
	case proto.CommandMetadata:
		set(s.exportEpoch())
	case proto.CommandDescribeAccess:
		set(s.exportAccess(payload))
	case proto.CommandDescribeBroker:
		set(s.exportReport(payload))
	default:
		if e := p.addExport(command, payload, done); e != nil {
			set(nil, e)
		}
	}
	p.respond(response)
}

func (p *plan) addExport(command proto.Command, payload []byte, done resultFunc) *proto.Error {
	if command != proto.CommandExportJobs && command != proto.CommandExportScheduled &&
		command != proto.CommandDescribeDeadLetters {
		return proto.CodeUnknownCommand.Errorf("command %d is not available on the Kafka port", uint8(command))
	}
	s, m, need := p.session, proto.NewRequest(command), command.Need()
	if err := m.Decode(payload); err != nil {
		return proto.AsError(err)
	}
	add := func(topic authorizedTopic, number uint32, kind mail.RequestKind, body any) {
		p.add(topic, int32(number), mail.Request{Kind: kind, LeaderEpoch: -1, Body: body}, done)
	}
	switch m := m.(type) {
	case *proto.ExportJobsRequest:
		if m.Archive {
			need.Topic = proto.RightConsume
		}
		if e := s.allowGroup(m.Group, need.Group); e != nil {
			return e
		}
		add(s.topicByID(m.TopicID, need.Topic), m.Partition, mail.RequestCopyJobs, m)
	case *proto.DescribeDeadLettersRequest:
		add(s.topicByID(m.TopicID, need.Topic), m.Partition, mail.RequestGroupOffset,
			&mail.CommittedOffset{Op: mail.OffsetDeadLetters, Message: m})
	case *proto.ExportScheduledRequest:
		topic := s.topicByID(m.TopicID, need.Topic)
		if topic.err != nil {
			return topic.err
		}
		if _, ok := proto.ScheduledFor(topic.Name); !ok {
			return proto.CodeInvalidRequest.Errorf("%v needs the ID of a schedule topic, not that of %s", command, topic.Name)
		}
		add(topic, 0, mail.RequestSchedule, m)
	}
	return nil
}
