package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A group's coordinator is the leader of its partition of core.GroupsTopic, in both protocols.

const (
	coordinatorTypeGroup       = 0
	coordinatorTypeTransaction = 1
)

// ensureGroupsTopic adds a step that creates core.GroupsTopic if it does not exist.
func (p *plan) ensureGroupsTopic() {
	if r := p.session.reactor; r.View().TopicByName(core.GroupsTopic) == nil {
		p.admin(&mail.CreateGroupsTopic{}, func(*mail.Response, *proto.Error) { r.Refresh() })
	}
}

func (s *session) findCoordinator(m *kmsg.FindCoordinatorRequest) {
	keys := m.CoordinatorKeys
	if m.Version < 4 {
		keys = []string{m.CoordinatorKey}
	}
	p, denied := &plan{session: s}, make([]*proto.Error, len(keys))
	for i, key := range keys {
		denied[i] = s.allowCoordinator(m.CoordinatorType, key)
	}
	if m.CoordinatorType == coordinatorTypeGroup {
		p.ensureGroupsTopic()
	} else if r := s.reactor; slices.Contains(denied, nil) && r.View().TopicByName(core.TransactionsTopic) == nil {
		p.admin(&mail.CreateTransactionsTopic{}, func(*mail.Response, *proto.Error) { r.Refresh() })
	}
	concerns := func(matches func(*core.TopicPartition) bool) bool {
		for i, key := range keys {
			topic, number := s.coordinatorPartition(m.CoordinatorType, key)
			if denied[i] == nil && topic != nil && matches(&topic.Partitions[number]) {
				return true
			}
		}
		return false
	}
	respond := func() {
		response := &kmsg.FindCoordinatorResponse{}
		for i, key := range keys {
			response.Coordinators = append(response.Coordinators,
				s.coordinatorOf(m.CoordinatorType, key, denied[i]))
		}
		if m.Version < 4 {
			c := response.Coordinators[0]
			response = &kmsg.FindCoordinatorResponse{ErrorCode: c.ErrorCode, ErrorMessage: c.ErrorMessage,
				NodeID: c.NodeID, Host: c.Host, Port: c.Port}
		}
		s.respond(response)
	}
	missing := func() bool {
		topic, _ := s.coordinatorPartition(m.CoordinatorType, "")
		return topic == nil
	}
	p.next(func() { s.afterFailover(concerns, missing, respond) })
}

// coordinatorPartition returns the partition whose leader coordinates a group or a transactional ID. The topic is nil
// until it is first needed.
func (s *session) coordinatorPartition(kind int8, key string) (*core.Topic, int32) {
	if kind == coordinatorTypeTransaction {
		return s.transactionPartition(key)
	}
	return s.groupPartition(key)
}

// allowCoordinator checks that the client may look up the coordinator of a key.
func (s *session) allowCoordinator(kind int8, key string) *proto.Error {
	switch kind {
	case coordinatorTypeGroup:
		return s.allowGroup(key, proto.RightSee)
	case coordinatorTypeTransaction:
		return s.allowTransaction(key, proto.RightSee)
	}
	return proto.CodeInvalidRequest.Errorf("only group and transaction coordinators are supported")
}

func (s *session) coordinatorOf(kind int8, key string, denied *proto.Error) kmsg.FindCoordinatorResponseCoordinator {
	rejected := func(c code, why string) kmsg.FindCoordinatorResponseCoordinator {
		return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, Port: -1,
			ErrorCode: int16(c), ErrorMessage: &why}
	}
	topic, number := s.coordinatorPartition(kind, key)
	notReady := errNoGroupsYet
	if kind == coordinatorTypeTransaction {
		notReady = errNoTransactionsYet
	}
	switch {
	case denied == nil:
	case denied.Code.Retriable():
		return rejected(codeCoordinatorNotAvailable, denied.Text)
	case kind == coordinatorTypeTransaction && denied != errTransactionNotAllowed:
		// This is the only code for which both Java and librdkafka give up and show the message.
		s.logTransactionError(key, denied)
		return rejected(codeClusterNotAllowed, denied.Text)
	default:
		return rejected(codeOf(denied), denied.Text)
	}
	if topic == nil {
		return rejected(codeCoordinatorNotAvailable, notReady.Text)
	}
	if s.reactor.mayBeDeposed(&topic.Partitions[number]) {
		return rejected(codeCoordinatorNotAvailable, errCutOff.Text)
	}
	brokers, leader := s.brokers(), int32(topic.Partitions[number].Leader)
	i := slices.IndexFunc(brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == leader })
	if i < 0 {
		return rejected(codeCoordinatorNotAvailable,
			"the coordinator is down or has no Kafka listener (kafka.port)")
	}
	return kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: leader,
		Host: brokers[i].Host, Port: brokers[i].Port}
}

// groupPartition returns the partition that stores a group. The topic is nil until the first group
// is created.
func (s *session) groupPartition(group string) (*core.Topic, int32) {
	topic := s.reactor.View().TopicByName(core.GroupsTopic)
	if topic == nil {
		return nil, 0
	}
	return topic, int32(proto.PartitionForKey([]byte(group), uint32(len(topic.Partitions))))
}

var errNoGroupsYet = &proto.Error{Code: proto.CodeNotLeader,
	Text: "group coordination is not ready yet; try again"}

// The group method adds a request for a group's coordinator to the plan.
func (p *plan) group(command *mail.KafkaCommand, done resultFunc) {
	if e := p.session.allowCommand(command); e != nil {
		done(nil, e)
		return
	}
	topic, number := p.session.groupPartition(command.Group)
	switch problem := core.GroupNameProblem(command.Group); {
	case problem != "":
		done(nil, &proto.Error{Code: proto.CodeInvalidName, Text: problem})
	case topic == nil:
		done(nil, errNoGroupsYet)
	default:
		p.session.lookups.coordinated = topic.Partitions[number].Leader == p.session.reactor.settings.NodeID
		p.add(authorizedTopic{Topic: topic}, number, p.session.groupRequest(command), done)
	}
}

func (s *session) groupRequest(command *mail.KafkaCommand) mail.Request {
	command.Client = s.conn.Client.Name
	return mail.Request{Kind: mail.RequestGroup, LeaderEpoch: -1,
		Body: &mail.GroupCommand{Kafka: command, View: s.reactor.View(), Host: s.conn.Remote(),
			Readable: s.conn.Readable()}}
}

// groupCodeOf maps an error to its Kafka code for group requests, where clients retry different
// codes than for produce and fetch.
func groupCodeOf(e *proto.Error) int16 {
	if e == nil {
		return int16(codeNone)
	}
	switch e.Code {
	case proto.CodeNotLeader, proto.CodeShuttingDown, proto.CodeFencedLeaderEpoch:
		return int16(codeNotCoordinator)
	case proto.CodeInvalidName:
		return int16(codeInvalidGroupID)
	case proto.CodeStorageError, proto.CodeStorageFull, proto.CodeUnknownTopic:
		return int16(codeCoordinatorNotAvailable)
	}
	if e.Code.Retriable() {
		return int16(codeCoordinatorLoading)
	}
	return int16(codeOf(e))
}
