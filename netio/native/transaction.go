package native

import (
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// An SDK sends only a name. The broker adds the connection's current principal to make the
// transactional ID, so no request can reach another principal's transaction. The coordinator's shard
// learns that the connection has closed as every shard does that the connection has used.

// transactionsPageMax is the default and maximum number of IDs in a page of DESCRIBE_TRANSACTIONS.
const transactionsPageMax = 1000

// transactionalIDBytesMax is higher than a Kafka client's limit, because an SDK's ID includes the name
// of its principal.
const transactionalIDBytesMax = 1024

// sendTransaction passes a request to its coordinator. If core.TransactionsTopic does not exist and
// create is set, it creates the topic, and the request resumes afterward.
func (s *session) sendTransaction(id uint64, m proto.Message, create bool) *proto.Error {
	r := s.reactor
	command, e := s.parseTransaction(m)
	if e != nil {
		return e
	}
	topic := r.View().TopicByName(core.TransactionsTopic)
	if topic == nil {
		return s.withoutTransactionsTopic(id, m, command, create)
	}
	number := proto.TransactionCoordinator(command.ID, core.TransactionsPartitions)
	if command.Op == mail.TransactionList {
		number = m.(*proto.DescribeTransactionsRequest).Partition
	}
	partition := &topic.Partitions[number]
	if e := r.CheckMayLead(partition); e != nil {
		return e
	}
	command.View, command.Owner = r.View(), s.conn.IDOwner()
	s.transacting = s.transacting || command.Native
	var c *change
	if command.Op == mail.TransactionAbort {
		c = &change{message: "a transaction was aborted", attrs: []any{"transaction", command.ID}}
	}
	return s.forward(id, &mail.Request{Kind: mail.RequestTransaction, Partition: partition.ID, LeaderEpoch: -1, Body: command}, c)
}

func (s *session) withoutTransactionsTopic(id uint64, m proto.Message, command *mail.TransactionCommand,
	create bool) *proto.Error {
	switch {
	case create:
		return s.awaitCreation(id, m, &mail.CreateTransactionsTopic{})
	case command.Op == mail.TransactionInit:
		return netio.ErrOverloaded // another request is creating it
	case command.Op == mail.TransactionList:
		return s.respond(id, &proto.DescribeTransactionsResponse{})
	case command.Op == mail.TransactionEnd && len(s.reactor.View().Brokers()) > 1:
		// This node's metadata may be out of date. Calling the ID unknown would end the client's retries.
		return proto.CodeNotLeader.Errorf("this node does not know the transaction's coordinator yet")
	}
	return proto.CodeUnknownTransaction.Errorf("transactional ID %s does not exist",
		core.Quote(command.ID))
}

// parseTransaction validates and authorizes a request, and converts it for the coordinator.
func (s *session) parseTransaction(m proto.Message) (*mail.TransactionCommand, *proto.Error) {
	switch m := m.(type) {
	case *proto.InitTransactionRequest:
		id, e := s.transactionalID(m.Name)
		// An ID takes space in its coordinator and can evict other IDs, so only a principal that can
		// take part in a transaction gets one.
		if e == nil && !s.conn.Permissions().OnAnyTopic(proto.RightConsume) {
			e = s.conn.AllowAnyTopic(proto.RightProduce)
		}
		return &mail.TransactionCommand{Op: mail.TransactionInit, ID: id, Native: true, NewEpoch: true,
			Timeout: time.Duration(m.TimeoutMs) * time.Millisecond,
			Client:  strings.TrimSpace(s.conn.Client.Name + " " + s.conn.Remote())}, e
	case *proto.EndTransactionRequest:
		t, e := s.transactionOf(&m.Transaction)
		if e != nil {
			return nil, e
		}
		return &mail.TransactionCommand{Op: mail.TransactionEnd, ID: t.ID, Producer: t.Producer,
			Native: true, NewEpoch: true, Commit: m.Commit}, nil
	case *proto.AbortTransactionRequest:
		return &mail.TransactionCommand{Op: mail.TransactionAbort, ID: m.TransactionalID,
				Producer: core.Producer{ID: core.ProducerID(m.ProducerID), Epoch: m.ProducerEpoch}},
			s.allowTransaction(m.TransactionalID, proto.RightManage)
	}
	return s.parseDescribeTransactions(m.(*proto.DescribeTransactionsRequest))
}

func (s *session) parseDescribeTransactions(
	m *proto.DescribeTransactionsRequest) (*mail.TransactionCommand, *proto.Error) {
	switch {
	case m.TransactionalID != "":
		return &mail.TransactionCommand{Op: mail.TransactionDescribe, ID: m.TransactionalID},
			s.allowTransaction(m.TransactionalID, proto.RightSee)
	case m.Partition >= core.TransactionsPartitions:
		return nil, proto.CodeInvalidRequest.Errorf("invalid partition %d: must be 0 to %d", m.Partition,
			core.TransactionsPartitions-1)
	case m.Watch != nil:
		return &mail.TransactionCommand{Op: mail.TransactionList, Watch: m.Watch}, s.conn.AllowAnyTopic(proto.RightConsume)
	case len(m.After) > transactionalIDBytesMax:
		return nil, proto.CodeInvalidRequest.Errorf("the after field is too long (%d bytes): use the last ID of the previous page",
			len(m.After))
	}
	return &mail.TransactionCommand{Op: mail.TransactionList, ID: m.After, OpenOnly: m.OpenOnly,
		PageMax: int(bounded(m.PageMax, transactionsPageMax)), Visible: s.conn.VisibleTransactions()}, nil
}

// allowTransaction validates and authorizes a transactional ID that an operator has given.
func (s *session) allowTransaction(id string, permission proto.Right) *proto.Error {
	if problem := core.TransactionalIDProblem(id, transactionalIDBytesMax); problem != "" {
		return proto.CodeInvalidName.Errorf("%s", problem)
	}
	return s.conn.AllowTransaction(id, permission)
}

// transactionalID returns the ID for a name that this connection's principal has chosen.
func (s *session) transactionalID(name string) (string, *proto.Error) {
	if problem := core.TransactionalIDProblem(name, core.TransactionNameBytesMax); problem != "" {
		return "", proto.CodeInvalidName.Errorf("%s", problem)
	}
	if strings.Contains(name, "/") {
		return "", proto.CodeInvalidName.Errorf("the transaction's name %s must not contain a slash",
			core.Quote(name))
	}
	id := proto.SDKTransactionalID(s.conn.Principal.Name, name)
	if problem := core.TransactionalIDProblem(id, transactionalIDBytesMax); problem != "" {
		return "", proto.CodeInvalidName.Errorf("this principal's name cannot be part of a transactional ID: %s",
			problem)
	}
	return id, s.conn.AllowTransaction(id, proto.RightProduce)
}

// transactionOf validates the transaction that a request names. It returns nil if ref is nil.
func (s *session) transactionOf(ref *proto.TransactionRef) (*mail.Transaction, *proto.Error) {
	if ref == nil {
		return nil, nil
	}
	id, e := s.transactionalID(ref.Name)
	if e != nil {
		return nil, e
	}
	producer := core.Producer{ID: core.ProducerID(ref.ProducerID), Epoch: ref.ProducerEpoch}
	if !producer.ID.Transactional() || producer.Epoch < 0 ||
		uint32(producer.ID.Coordinator()) != proto.TransactionCoordinator(id, core.TransactionsPartitions) {
		return nil, proto.CodeUnknownTransaction.Errorf(
			"producer ID %d with epoch %d was not issued for the name %s: use the values from INIT_TRANSACTION or the last END_TRANSACTION",
			ref.ProducerID, ref.ProducerEpoch, core.Quote(ref.Name))
	}
	return &mail.Transaction{ID: id, Producer: producer}, nil
}

// transactionResponse converts a coordinator's result into the response to a pending request.
func (s *session) transactionResponse(id uint64, result *mail.TransactionResult) proto.Message {
	entry, next := s.inFlight.find(id), result.Producer
	switch {
	case entry == nil:
		return nil
	case entry.command == proto.CommandInitTransaction:
		return &proto.InitTransactionResponse{ProducerID: int64(next.ID), ProducerEpoch: next.Epoch}
	case entry.command == proto.CommandEndTransaction:
		return &proto.EndTransactionResponse{ProducerID: int64(next.ID), ProducerEpoch: next.Epoch}
	case entry.command == proto.CommandAbortTransaction:
		return &proto.AbortTransactionResponse{}
	}
	for i := range result.Transactions {
		t := &result.Transactions[i]
		t.Partitions = slices.DeleteFunc(t.Partitions, func(p proto.TransactionPartition) bool {
			return !s.conn.May(proto.ResourceTopic, p.Topic, proto.RightSee)
		})
	}
	return &proto.DescribeTransactionsResponse{Transactions: result.Transactions, More: result.More}
}
