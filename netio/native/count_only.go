package native

import (
	"github.com/pulsemq/pulsemq/proto"
)

var errCountOnly = &proto.Error{Code: proto.CodeInvalidRequest, Text: "count_only needs validate_only"}

// allowChangeOrCount is like allowChange, but the see permission is enough for a request with count_only. A reviewer
// can therefore learn how much a change would lose.
func (s *session) allowChangeOrCount(m proto.Message) *proto.Error {
	var validateOnly, maySee bool
	if topic, ok := m.(*proto.AlterTopicRequest); ok && topic.CountOnly {
		validateOnly = topic.ValidateOnly
		maySee = scope{s.reactor, s.conn, proto.RightSee}.maySee(topic.Name, topic.TopicID)
	} else if group, ok := m.(*proto.AlterQueueRequest); ok && group.CountOnly {
		validateOnly = group.ValidateOnly
		maySee = s.conn.May(proto.ResourceGroup, group.Group, proto.RightSee)
	} else {
		return s.allowChange(m)
	}
	switch {
	case !validateOnly:
		return errCountOnly
	case maySee:
		return nil
	}
	return s.allowChange(m)
}

// maySee is like allow, but doesn't record a denial.
func (s scope) maySee(name string, id [16]byte) bool {
	if name == "" {
		return !s.hides(id)
	}
	return s.conn.May(proto.ResourceTopic, name, s.permission)
}
