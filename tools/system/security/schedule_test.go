package security

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func TestAScheduleTopicHasThePermissionsOfItsTopic(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.topic("jobs")
	name := proto.ScheduleTopic("jobs")
	metadata := requests(name, [16]byte{})[proto.CommandMetadata]
	reader := s.user("reader", "consume on topic:jobs")
	writer := s.user("writer", "produce on topic:jobs")
	if _, code := s.ask(reader, metadata); code != proto.CodeNotAllowed {
		t.Errorf("who may not produce is told %v", code)
	}
	var made proto.MetadataResponse
	check(writer.Call(s.ctx, metadata, &made))
	id := made.Topics[0].TopicID
	list := &proto.DescribeScheduledRequest{TopicID: id, MessagesMax: 1}
	if text, code := s.ask(reader, list); code != proto.CodeNone {
		t.Errorf("who may consume is told %s", text)
	}
	// An import keeps each schedule's creator, so it could outlive a deny on the importer.
	s.expectDenied(true, writer, &proto.ImportScheduledRequest{TopicID: id, Schedules: []proto.RecurringSchedule{{Name: "s"}}})
	other := s.user("other", "manage on topic:jobs", "consume on topic:_*", "produce on topic:_*")
	for _, m := range []proto.Message{list, &proto.AlterScheduleRequest{TopicID: id},
		requests(name, id)[proto.CommandFetch], requests(name, id)[proto.CommandProduce]} {
		if _, code := s.ask(other, m); code != proto.CodeNotAllowed {
			t.Errorf("%v without produce and consume on the topic: %v", m.Command(), code)
		}
	}
}
