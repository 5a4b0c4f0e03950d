package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/queue"
)

// Receive handles one request. The machine keeps no reference to r itself.
func (m *Machine) Receive(r *mail.Request) {
	m.counts.Requests++
	m.requests++
	if r.Received != 0 {
		m.counts.Ring.record(m.Now - r.Received)
	}
	switch r.Kind {
	case mail.RequestProduce:
		m.counts.Produces++
		m.receiveForPartition(r)
	case mail.RequestFetch:
		m.counts.Fetches++
		m.receiveForPartition(r)
	case mail.RequestFetchSet:
		m.receiveFetchSet(r)
	case mail.RequestAlarm:
		m.watcher(r).setAlarm(r)
	case mail.RequestUnwatch:
		m.watcher(r).End()
	case mail.RequestUnsubscribe:
		if r.Partition == 0 {
			m.subscriptions.unsubscribe(r, nil)
		} else if p := m.readablePartition(r.Partition); p != nil {
			m.subscriptions.unsubscribe(r, &p.subscribers)
		}
	case mail.RequestCredit:
		m.subscriptions.credit(r)
	case mail.RequestAdmin:
		core.Assert(m.metadata != nil, "reactors send metadata commands to the shard that owns the metadata")
		m.metadata.Receive(r)
	case mail.RequestCursors:
		m.progress.Committed(r)
	case mail.RequestShareGroup:
		m.groups.ForwardShareGroup(r)
	case mail.RequestLagging:
		m.handleLaggingRequest(r)
	case mail.RequestUnlease:
		m.queues.Unlease(r)
	case mail.RequestLeaseCredit:
		m.queues.LeaseCredit(r)
	case mail.RequestLeaseRecall:
		m.queues.LeaseRecall(r)
	case mail.RequestQueues:
		m.queues.DescribeQueues(r)
	case mail.RequestReturn:
		m.Returned(r.Batches)
	case mail.RequestDisconnect:
		m.Disconnect(r)
	default:
		m.receiveForPartition(r)
	}
}

// receiveForPartition passes a request to its partition, or fails it if the partition cannot serve.
func (m *Machine) receiveForPartition(r *mail.Request) {
	var err *proto.Error
	switch p := m.partitions[r.Partition]; {
	case p != nil && p.local != nil:
		err = p.local.receive(r)
	case m.clustered() && m.replicas.byID[r.Partition] != nil:
		err = m.replicas.byID[r.Partition].receive(r)
	default:
		err = m.dispatch(p, r)
	}
	if err != nil {
		m.refuse(r, err)
	}
}

// Message handles a request or response from another shard, which may be duplicated or late.
func (m *Machine) Message(r *mail.Message) {
	switch r.Kind {
	case mail.MessageAnswer:
		m.Answered(r)
	case mail.MessageFindOffsets:
		if !m.clustered() || m.replicas.servesAll(r) {
			m.progress.FindOffsets(r)
		}
	case mail.MessageDeleteOffsets:
		if !m.clustered() || m.replicas.servesAll(r) {
			m.progress.DeleteOffsets(r)
		}
	case mail.MessageListOffsets:
		if !m.clustered() || m.replicas.servesAll(r) {
			m.progress.ListOffsets(r)
		}
	case mail.MessageJoinTransaction, mail.MessageTransactionNumber:
		m.handleCoordinatorMessage(r)
	case mail.MessageScrubReplica:
		m.replicas.scrub(r)
	case mail.MessageListLagging:
		m.listLagging(r)
	case mail.MessageSetOffset, mail.MessageGetOffset, mail.MessageStageOffset,
		mail.MessageGetStableOffset:
		m.handleOffsetMessage(r)
	case mail.MessageFindGroup, mail.MessageShareGroup, mail.MessageQueueReport,
		mail.MessageCountGroups:
		m.handleGroupMessage(r)
	case mail.MessageQueuePermits:
		if p := m.partitions[r.Partition]; p != nil {
			if queues := existing[*queue.Partition](&p.partitionState); queues != nil {
				queues.PermitsReserved(r.Group)
			}
		}
	case mail.MessageEndIntents:
		m.endIntents(r)
	case mail.MessageAppendInternal:
		m.appendInternal(r)
	case mail.MessageReplicaOrder:
		m.replicas.handleOrders(r)
	case mail.MessageCreatePartition, mail.MessageConfigurePartition, mail.MessageDeletePartition,
		mail.MessageAssignPartition:
		m.applyOrder(r)
		m.AnswerRPC(r.From, r.RequestID, mail.Message{})
	case mail.MessageAwaitMetadata, mail.MessageConsensus, mail.MessageNodeStart, mail.MessageBootstrap,
		mail.MessageJoin, mail.MessageNodeExited, mail.MessageReplicaReport,
		mail.MessageAlive, mail.MessageRefused, mail.MessageExpelled, mail.MessageWrote:
		if m.metadata != nil { // another node may have picked the wrong shard
			m.metadata.Message(r)
		}
	default:
		core.Assert(false, "shards send messages of known kinds")
	}
}

// handleGroupMessage handles another shard's request about a group, if its coordinator can serve.
func (m *Machine) handleGroupMessage(r *mail.Message) {
	p, err := m.servingPartition(r.Partition, -1)
	if err == nil && p.kind != kindGroups {
		err = group.ErrGroupsTopic
	}
	answer := mail.Message{}
	switch {
	case err != nil:
		answer.Code = err.Code
	case r.Kind == mail.MessageShareGroup:
		p.coordinator().ShareGroup(r)
		return
	case r.Kind == mail.MessageQueueReport:
		m.queues.Report(&p.Partition, r)
		return
	case r.Kind == mail.MessageCountGroups:
		answer = m.answerGroupCount(p, r)
	case p.local != nil && p.coordinator().ByName[r.Group] == nil:
		// Confirm leadership first, because the sender deletes an unknown group's offsets.
		p.local.holdQuery(r)
		return
	default:
		p.coordinator().FindGroup(r)
		return
	}
	m.AnswerRPC(r.From, r.RequestID, answer)
}

// handleOffsetMessage reads or writes a group's offset in a partition, on behalf of its
// coordinator.
func (m *Machine) handleOffsetMessage(r *mail.Message) {
	p, err := m.servingPartition(r.Partition, -1)
	if err == nil && (p.kind != kindData || core.TopicReserved(p.Topic.Name)) {
		err = group.ErrGroupsTopic
	}
	switch {
	case err != nil:
		m.AnswerRPC(r.From, r.RequestID, mail.Message{Code: err.Code})
	case r.Kind == mail.MessageSetOffset:
		p.cursors().SetOffset(r)
	case r.Kind == mail.MessageStageOffset:
		p.cursors().StageOffset(r)
	case p.local != nil:
		p.local.holdQuery(r)
	default:
		p.cursors().GetOffset(r)
	}
}
