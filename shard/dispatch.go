package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// This file routes requests to their partitions.

// dispatch passes a request to p, which is nil if the partition is not served here. After an error,
// the caller still owns the request.
func (m *Machine) dispatch(p *partition, r *mail.Request) *proto.Error {
	if p == nil {
		return m.missingPartitionError(r.Partition)
	}
	epoch := r.LeaderEpoch
	if r.Kind == mail.RequestGroup || r.Kind == mail.RequestTransaction { // these carry no leader epoch
		epoch = -1
	}
	if err := p.CheckServable(epoch); err != nil {
		return err
	}
	if t := transactionOf(r); t != nil && p.kind == kindData && m.intents.AwaitOwner(r, t) {
		return nil
	}
	if r.Kind != mail.RequestFetch { // a fetch counts once it has records
		p.CountWork(port.OperationWork)
	}
	outer := m.Ledger.ActFor(r.Principal)
	err := p.receive(r)
	m.Ledger.ActFor(outer)
	return err
}

// transactionOf returns the transaction that a write belongs to, or nil.
func transactionOf(r *mail.Request) *mail.Transaction {
	switch body := r.Body.(type) {
	case *mail.Transaction:
		return body
	case *mail.CommittedOffset:
		return body.Transaction
	case *mail.Settle:
		return body.Transaction
	}
	return nil
}

// dispatchDelayed dispatches a request that has waited in this shard.
func (m *Machine) dispatchDelayed(r *mail.Request) {
	if err := m.dispatch(m.partitions[r.Partition], r); err != nil {
		m.reject(r, err)
	}
}

// reject fails a partition request and frees its batch. It forwards a share consumer's outcomes instead.
func (m *Machine) reject(r *mail.Request, err *proto.Error) {
	if r.Kind != mail.RequestSettle || err == mail.ErrMoved || !m.queues.Forward(r, err) {
		m.RejectAndFree(r, err)
	}
}

// addressee returns the partition that an RPC is for. If that partition cannot serve or is not of one
// of the given kinds, it responds with an error and returns nil.
func (m *Machine) addressee(r *mail.Message, kinds partitionKind) *partition {
	p, code := m.partitions[r.Partition], proto.CodeInvalidRequest
	if p == nil {
		code = m.missingPartitionError(r.Partition).Code
	} else if err := p.CheckServable(-1); err != nil {
		code = err.Code
	} else if p.local != nil && p.local.transfer.rejects(r.Kind) || m.mover.rejects(r.Partition, r.Kind) {
		code = proto.CodeNotLeader // the sender retries, and finds the next leader
	} else if p.kind&kinds != 0 {
		return p
	}
	m.RespondToRPC(r.From, r.RequestID, mail.Message{Code: code})
	return nil
}

// missingPartitionError returns the error for a partition that is not here: another node or shard has it or
// will have it, or it was deleted.
func (m *Machine) missingPartitionError(id core.PartitionID) *proto.Error {
	switch r := m.replicas.byID[id]; {
	case m.Elsewhere(id):
		return mail.ErrMoved
	case r != nil && m.clustered():
		return r.notLeader()
	case r != nil: // its log could not be opened
		return r.applied.CheckServable(-1)
	case m.clustered():
		if leader, known := m.Ports.Members.Load().Leader(id); leader != 0 || !known {
			return proto.CodeNotLeader.Errorf("partition %d is not available on this node: refresh the metadata",
				id)
		}
	}
	return port.UnknownPartition(id)
}

// receive handles a request for a partition that can serve. After an error, the caller still owns
// the request.
func (p *partition) receive(r *mail.Request) *proto.Error {
	switch r.Kind {
	case mail.RequestProduce:
		return p.inspector.produce(r)
	case mail.RequestFetch:
		return p.readers.Fetch(r)
	case mail.RequestSubscribe:
		return p.readers.Subscribe(r)
	case mail.RequestListOffset:
		return p.readers.ListOffset(r)
	case mail.RequestDescribe, mail.RequestVerify:
		p.describe(r)
		return nil
	case mail.RequestReplicas:
		p.describeReplicas(r)
		return nil
	case mail.RequestTrim:
		if p.kind == kindData {
			return p.trim(r)
		}
	}
	if handle := p.machine.registry.partitionRequests[r.Kind]; handle != nil {
		return handle(p, *r)
	}
	return p.unsupported(r)
}

// unsupported returns the error for a request that this kind of partition does not handle.
func (p *partition) unsupported(r *mail.Request) *proto.Error {
	switch {
	case p.kind&kindsCoordinator != 0:
		return errInternalTopic(p.Topic)
	case p.kind == kindSchedule:
		return schedule.ErrScheduleTopic
	case r.Kind == mail.RequestTransaction:
		return proto.CodeInvalidRequest.Errorf("partition %d of topic %s does not coordinate transactions",
			p.Number, p.Topic.Name)
	}
	core.Assert(r.Kind == mail.RequestGroup, "a reactor sends requests of known kinds")
	return proto.CodeInvalidRequest.Errorf("partition %d of topic %s does not coordinate groups",
		p.Number, p.Topic.Name)
}

// errInternalTopic returns the error for using a coordinator's topic like a user's.
func errInternalTopic(topic *core.Topic) *proto.Error {
	return proto.CodeInvalidRequest.Errorf("topic %s is internal and cannot be used for messages", topic.Name)
}
