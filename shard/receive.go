package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Receive handles one request. The machine keeps no reference to r itself.
func (m *Machine) Receive(r *mail.Request) {
	m.counts.Requests++
	m.requests++
	if r.Received != 0 {
		m.counts.Ring.record(m.Now - r.Received)
	}
	if s := m.replicas; (m.Now < s.held.until || len(s.held.requests) > 0) && s.holdStream(r) {
		return
	}
	m.route(r)
}

// route passes a request to the code that handles its kind.
func (m *Machine) route(r *mail.Request) {
	switch r.Kind {
	case mail.RequestProduce:
		m.traces.receiving = true
		m.receiveForPartition(r)
		m.traces.receiving = false
	case mail.RequestFetch:
		m.receiveForPartition(r)
	case mail.RequestFetchSet:
		m.reads.FetchSet(r)
	case mail.RequestTimer:
		m.reads.SetTimer(r)
	case mail.RequestUnwatch:
		m.reads.Unwatch(r)
	case mail.RequestUnsubscribe:
		if r.Partition == 0 {
			m.reads.Unsubscribe(r, nil)
		} else if p := m.readablePartition(r.Partition); p != nil {
			m.reads.Unsubscribe(r, p.readers)
		}
	case mail.RequestCredit:
		m.reads.Credit(r)
	case mail.RequestLagging:
		m.handleLaggingRequest(r)
	case mail.RequestReplicaSize:
		m.describeReplicaSize(r)
	case mail.RequestReturn:
		m.Returned(r.Batches)
	case mail.RequestDisconnect:
		m.Disconnect(r)
	default:
		if handle := m.registry.requests[r.Kind]; handle != nil {
			m.registry.request = *r
			handle(&m.registry.request)
			m.registry.request = mail.Request{}
		} else {
			m.receiveForPartition(r)
		}
	}
}

// receiveForPartition passes a request to its partition, or fails it if the partition cannot serve.
func (m *Machine) receiveForPartition(r *mail.Request) {
	var err *proto.Error
	switch p := m.partitions[r.Partition]; {
	case r.Kind == mail.RequestGroup && m.groups.ListMoved(r):
	case r.Kind == mail.RequestTransaction && m.coordinators.ListMoved(r):
	case p != nil && p.local != nil:
		err = p.local.receive(r)
	case m.clustered() && m.replicas.byID[r.Partition] != nil:
		err = m.replicas.byID[r.Partition].receive(r)
	default:
		err = m.dispatch(p, r)
	}
	if err != nil {
		m.reject(r, err)
	}
}

// Message handles a request or response from another shard, which may be duplicated or late.
func (m *Machine) Message(r *mail.Message) {
	switch r.Kind {
	case mail.MessageResponse:
		m.OnResponse(r)
	case mail.MessageAppendInternal, mail.MessageRequeue:
		m.appendInternal(r)
	case mail.MessageScrubReplica:
		m.replicas.scrub(r)
	case mail.MessageListLagging:
		m.listLagging(r)
	case mail.MessageMemory:
		m.receiveMemory(r)
	case mail.MessageReplicaCommand:
		m.replicas.handleCommands(r)
	case mail.MessageCreatePartition, mail.MessageConfigurePartition, mail.MessageDeletePartition,
		mail.MessageAssignPartition:
		var response mail.Message
		if m.Elsewhere(r.Partition) {
			response.Code = proto.CodeNotLeader // the sender tries again, at the partition's shard
		} else {
			m.applyCommand(r)
		}
		m.RespondToRPC(r.From, r.RequestID, response)
	default:
		handle := m.registry.messages[r.Kind]
		core.Assert(handle != nil, "shards send messages of known kinds")
		m.registry.message = *r
		handle(&m.registry.message)
		m.registry.message = mail.Message{}
	}
}
