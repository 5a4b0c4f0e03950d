package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// describeDeadLetters handles DESCRIBE_DEAD_LETTERS.
func (s *session) describeDeadLetters(id uint64, m *proto.DescribeDeadLettersRequest) *proto.Error {
	return s.sendDeadLetters(id, s.scope(), m.TopicID, m.Partition, &mail.CommittedOffset{Message: m})
}

// markDeadLetters handles MARK_DEAD_LETTERS.
func (s *session) markDeadLetters(id uint64, m *proto.MarkDeadLettersRequest) *proto.Error {
	view := s.reactor.View()
	transaction, e := s.transactionOf(m.Transaction)
	if e != nil {
		return e
	}
	// These permissions have always been enough for a replay.
	topics, topic := s.scope(), view.TopicByID(m.TopicID)
	if topic != nil && s.conn.May(proto.ResourceTopic, topic.Name, proto.RightConsume) &&
		s.conn.May(proto.ResourceGroup, proto.ReplayGroupName(topic.Name, ""), proto.RightManage) {
		topics.permission = proto.RightConsume
	}
	e = s.sendDeadLetters(id, topics, m.TopicID, m.Partition, &mail.CommittedOffset{Message: m, Transaction: transaction})
	if e == nil && transaction == nil {
		s.trackChange(id, &change{message: "dead letters were marked as discarded or replayed",
			attrs: []any{"topic", topic.Name, "partition", m.Partition}})
	}
	return e
}

// sendDeadLetters passes a request to its partition.
func (s *session) sendDeadLetters(id uint64, topics scope, topic [16]byte, number uint32, body *mail.CommittedOffset) *proto.Error {
	body.Op = mail.OffsetDeadLetters
	_, partition, e := topics.Partition(topic, number)
	if e != nil {
		return e
	}
	return s.forward(id, &mail.Request{Kind: mail.RequestGroupOffset, Partition: partition.ID, LeaderEpoch: -1, Body: body}, nil)
}

// replayOf returns the checks for a transaction's batch, in case it is a replay.
func (s *session) replayOf(checks *proto.ReplayChecks) mail.Replay {
	if checks == nil {
		return mail.Replay{}
	}
	return mail.Replay{Marked: true, Force: checks.Force, KeysFrom: core.Offset(checks.KeysFrom), Groups: s.conn.Permissions()}
}
