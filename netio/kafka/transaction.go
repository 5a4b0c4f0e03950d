package kafka

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file serves a transactional producer's requests to its coordinator, which is the leader of
// the ID's partition of core.TransactionsTopic.

// endTxnNewEpochVersion is the first version of EndTxn whose response has the next epoch.
const endTxnNewEpochVersion = 5

var (
	errNoTransactionsYet = &proto.Error{Code: proto.CodeNotLeader,
		Text: "transaction coordination is not ready yet; try again"}
	errTransactionNotAllowed = &proto.Error{Code: proto.CodeNotAllowed,
		Text: "permission denied on the transactional ID; the broker's audit log names the missing permission"}
)

// allowTransaction checks that the client has a permission on a valid transactional ID.
func (s *session) allowTransaction(id string, permission proto.Right) *proto.Error {
	switch problem := core.TransactionalIDProblem(id, core.TransactionalIDBytesMax); {
	case problem != "":
		return &proto.Error{Code: proto.CodeInvalidRequest, Text: problem}
	case proto.IsSDKTransactionalID(id):
		return proto.CodeInvalidRequest.Errorf(
			"transactional ID %s starts with ~, which is reserved for PulseMQ's SDKs: choose another transactional.id",
			core.Quote(id))
	case s.conn.AllowTransaction(id, permission) != nil:
		return errTransactionNotAllowed
	}
	return nil
}

// transactionPartition returns the partition that stores a transactional ID. The topic is nil until
// a client first looks for a transaction coordinator.
func (s *session) transactionPartition(id string) (*core.Topic, int32) {
	return s.reactor.View().TopicByName(core.TransactionsTopic),
		int32(proto.TransactionCoordinator(id, core.TransactionsPartitions))
}

// transactionFunc receives a coordinator's result, which is nil if there is an error.
type transactionFunc func(r *mail.TransactionResult, e *proto.Error)

// The transaction method adds an authorized command for an ID's coordinator to the plan.
func (p *plan) transaction(command *mail.TransactionCommand, done transactionFunc) {
	s, b := p.session, binding{id: command.ID}
	topic, number := s.transactionPartition(command.ID)
	if topic == nil {
		done(nil, errNoTransactionsYet)
		return
	}
	command.Origin = s.origin(b)
	p.add(authorizedTopic{Topic: topic}, number, s.transactionRequest(command),
		func(a *mail.Response, e *proto.Error) {
			if e != nil {
				done(nil, e)
				return
			}
			r := a.Body.(*mail.TransactionResult)
			if command.Op != mail.TransactionDescribe {
				s.keepToken(b, r.Token)
			}
			if r.Err != nil {
				s.reactor.Stats.Fail(r.Err.Code)
				done(nil, r.Err)
				return
			}
			done(r, nil)
		})
}

func (s *session) transactionRequest(command *mail.TransactionCommand) mail.Request {
	command.View, command.Owner = s.reactor.View(), s.conn.IDOwner()
	return mail.Request{Kind: mail.RequestTransaction, LeaderEpoch: -1, Body: command}
}

// coordinate sends a producer's command to its coordinator, unless denied is set, and responds with
// the result of respond. The producer is -1 and -1 after an error.
func (s *session) coordinate(command *mail.TransactionCommand, denied *proto.Error,
	respond func(next core.Producer, errorCode int16) kmsg.Response) {
	x, p := (*s.exchanges.Front()).header, &plan{session: s}
	next, errorCode := core.Producer{ID: -1, Epoch: -1}, int16(codeNone)
	done := func(r *mail.TransactionResult, e *proto.Error) {
		if errorCode = transactionCodeOf(e, x); e == nil {
			next = r.Producer
		} else {
			s.logTransactionError(command.ID, e)
		}
	}
	if denied != nil {
		done(nil, denied)
	} else {
		p.transaction(command, done)
	}
	p.next(func() { s.respond(respond(next, errorCode)) })
}

// logTransactionError logs the text of an error that an operator may have to fix, because the
// responses about transactions have only a code.
func (s *session) logTransactionError(id string, e *proto.Error) {
	switch e.Code {
	case proto.CodeInvalidRequest, proto.CodeUnsupportedVersion, proto.CodeInvalidTimeout,
		proto.CodeTransactionAborted, proto.CodeOverloaded:
		s.reactor.logRateLimited(slog.LevelWarn, "a Kafka client's transactional request was rejected",
			[]any{"remote", s.conn.Remote(), "transactional_id", core.Quote(id), "error", e.Error()})
	}
}

func producerOf(id int64, epoch int16) core.Producer {
	return core.Producer{ID: core.ProducerID(id), Epoch: epoch}
}

// initTransactions handles InitProducerId with a transactional ID.
func (s *session) initTransactions(m *kmsg.InitProducerIDRequest) {
	command := &mail.TransactionCommand{Op: mail.TransactionInit, ID: *m.TransactionalID,
		Timeout: time.Duration(m.TransactionTimeoutMillis) * time.Millisecond,
		Client:  strings.TrimSpace(s.conn.Client.Name + " " + s.conn.Remote())}
	e := s.allowTransaction(command.ID, proto.RightProduce)
	switch {
	case m.ProducerID == -1 && m.ProducerEpoch == -1:
	case m.ProducerID <= 0 || m.ProducerEpoch < 0:
		e = cmp.Or(e, proto.CodeInvalidRequest.Errorf(
			"producer ID %d with epoch %d is invalid: send -1 for both, or the values from an earlier response",
			m.ProducerID, m.ProducerEpoch))
	default:
		command.Producer = producerOf(m.ProducerID, m.ProducerEpoch)
	}
	s.coordinate(command, e, func(next core.Producer, errorCode int16) kmsg.Response {
		return &kmsg.InitProducerIDResponse{ErrorCode: errorCode, ProducerID: int64(next.ID),
			ProducerEpoch: next.Epoch}
	})
}

// addPartitionsToTxn adds either all of the request's partitions or none.
func (s *session) addPartitionsToTxn(m *kmsg.AddPartitionsToTxnRequest) {
	command := &mail.TransactionCommand{Op: mail.TransactionAdd, ID: m.TransactionalID,
		Producer: producerOf(m.ProducerID, m.ProducerEpoch)}
	denied, invalid := s.allowTransaction(command.ID, proto.RightProduce), false
	response := &kmsg.AddPartitionsToTxnResponse{}
	for _, t := range m.Topics {
		topic := authorizedTopic{err: denied}
		if denied == nil {
			topic = s.topic(t.Topic, proto.RightProduce)
		}
		results := make([]kmsg.AddPartitionsToTxnResponseTopicPartition, len(t.Partitions))
		for i, number := range t.Partitions {
			results[i].Partition = number
			switch {
			case denied != nil:
			case topic.err != nil:
				results[i].ErrorCode, invalid = int16(codeOf(topic.err)), true
			case number < 0 || int(number) >= len(topic.Partitions):
				results[i].ErrorCode, invalid = int16(codeUnknownTopicOrPartition), true
			default:
				command.Partitions = append(command.Partitions, topic.Partitions[number].ID)
			}
		}
		response.Topics = append(response.Topics,
			kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic, Partitions: results})
	}
	respond := func(_ core.Producer, errorCode int16) kmsg.Response {
		for _, t := range response.Topics {
			for i := range t.Partitions {
				t.Partitions[i].ErrorCode = cmp.Or(t.Partitions[i].ErrorCode, errorCode)
			}
		}
		return response
	}
	if denied == nil && (invalid || len(command.Partitions) == 0) {
		s.respond(respond(core.Producer{}, int16(codeNotAttempted)))
		return
	}
	slices.Sort(command.Partitions)
	command.Partitions = slices.Compact(command.Partitions)
	s.coordinate(command, denied, respond)
}

// addOffsetsToTxn only opens the transaction. The offsets join it when they are staged.
func (s *session) addOffsetsToTxn(m *kmsg.AddOffsetsToTxnRequest) {
	command := &mail.TransactionCommand{Op: mail.TransactionAdd, ID: m.TransactionalID,
		Producer: producerOf(m.ProducerID, m.ProducerEpoch)}
	e := s.allowTransaction(command.ID, proto.RightProduce)
	if e == nil {
		permission, _ := s.memberPermissions(m.Group)
		e = s.allowGroup(m.Group, permission)
	}
	s.coordinate(command, e, func(_ core.Producer, errorCode int16) kmsg.Response {
		return &kmsg.AddOffsetsToTxnResponse{ErrorCode: errorCode}
	})
}

func (s *session) endTxn(m *kmsg.EndTxnRequest) {
	command := &mail.TransactionCommand{Op: mail.TransactionEnd, ID: m.TransactionalID,
		Producer: producerOf(m.ProducerID, m.ProducerEpoch), Commit: m.Commit,
		NewEpoch: m.Version >= endTxnNewEpochVersion}
	s.coordinate(command, s.allowTransaction(command.ID, proto.RightProduce),
		func(next core.Producer, errorCode int16) kmsg.Response {
			return &kmsg.EndTxnResponse{ErrorCode: errorCode, ProducerID: int64(next.ID),
				ProducerEpoch: next.Epoch}
		})
}
