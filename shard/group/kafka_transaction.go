package group

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// transactionalCommit is the offsetsProcedure for TxnOffsetCommit. After the usual
// check of the member, it takes three steps:
//
//  1. It asks the transaction's coordinator for the transaction's number. Older clients keep one
//     epoch for many transactions, and the number keeps a delayed offset out of the next one.
//  2. It stages the offsets in their partitions.
//  3. It checks the member again, once a quorum has confirmed this coordinator. The member may have
//     been replaced in the meantime, and its successor may already have read the old offsets.
type transactionalCommit struct {
	offsetsCall
	epoch       int64
	coordinator core.PartitionID // of the transaction
	rpc         port.RPC
	number      int32
	canceled    bool
}

func (c *Coordinator) newTransactionalCommit(transactionalID string) (*transactionalCommit, *proto.Error) {
	topic := c.shard().Ports.View().TopicByName(core.TransactionsTopic)
	if topic == nil {
		return nil, progress.ErrNoTransactions
	}
	if !c.shard().CanSendRPC() {
		return nil, errOverloadedGroups
	}
	number := proto.TransactionCoordinator(transactionalID, uint32(len(topic.Partitions)))
	return &transactionalCommit{coordinator: topic.Partitions[number].ID}, nil
}

// start begins a request that has passed the group's checks.
func (t *transactionalCommit) start(e *groupState, r *mail.Request, b *mail.GroupOffsets) {
	t.offsetsCall, t.epoch = e.newCall(t, r, b), e.commitEpoch()
	e.coordinator.onceStored(r, e, t.begin)
}

// begin asks for the transaction's number.
func (t *transactionalCommit) begin() {
	m, b := t.shard, t.body
	if !slices.ContainsFunc(b.Offsets, func(o mail.GroupOffset) bool { return o.RejectCode == kafkaNone }) {
		t.confirm()
		return
	}
	t.armTimeout()
	query := mail.NumberQuery{Transaction: *b.Transaction, Origin: b.Origin}
	m.SendRPC(&t.rpc, t, &mail.Message{Kind: mail.MessageTransactionNumber,
		Partition: t.coordinator, Body: query.Append(nil)})
}

// OnResponse stages the offsets, unless the transaction's coordinator has rejected the request.
func (t *transactionalCommit) OnResponse(response *mail.Message) {
	m, b, code := t.shard, t.body, response.Code
	switch code {
	case proto.CodeNone:
		t.number = int32(response.Records)
		t.advance()
		return
	case proto.CodeTransactionBusy:
		b.Origin.Token = mail.ParseChallengeToken(response.Body)
	case proto.CodeUnknownTopic: // the client would take this to mean the offset's topic
		code = proto.CodePartitionUnavailable
	}
	for i := range b.Offsets {
		b.Offsets[i].Code = code
	}
	m.Wheel.Disarm(&t.timer)
	m.Reply(&t.request, b)
}

// visit stages an offset.
func (t *transactionalCommit) visit(o *mail.GroupOffset) {
	if !t.isCurrent(partitionOf(o)) {
		o.Code = proto.CodePartitionUnavailable
		return
	}
	body := progress.AppendStageOffset(t.body.Transaction.ID, &offsetstate.Entry{Kind: offsetstate.Seek, Group: t.state.Name,
		Epoch: t.epoch, Offset: o.Offset, LastEpoch: o.LastEpoch, Metadata: o.Metadata,
		Intent: core.IntentID{Producer: t.body.Transaction.Producer}, Number: t.number})
	t.send(&offsetRPC{offset: o, epoch: t.epoch}, &mail.Message{Kind: mail.MessageStageOffset, Body: body})
}

// substitute returns false, because only a partition can stage an offset.
func (t *transactionalCommit) substitute(*mail.GroupOffset) bool { return false }

func (t *transactionalCommit) onResponse(q *offsetRPC, response *mail.Message) {
	if n := t.index().deferred(partitionOf(q.offset)); n != nil && n.epoch <= q.epoch && q.offset.Code == proto.CodeNone {
		// The transaction may abort, so the deferred commit must stay.
		n.reachable, q.offset.Code = true, proto.CodePartitionUnavailable
		return
	}
	q.report = string(response.Body)
	q.updateIndex()
}

func (t *transactionalCommit) end() { t.onceIndexed(t.confirm) }

func (t *transactionalCommit) confirm() {
	t.armTimeout()
	t.state.coordinator.partition.Confirm(0, t)
}

// Committed checks the member again, and responds.
func (t *transactionalCommit) Committed() {
	e := t.state
	if e.coordinator.ByName[e.Name] != e || e.deletion != nil {
		t.Failed(errGroupBeingDeleted) // the offsets may have been discarded
	} else if !t.canceled {
		e.checkCommit(t.body)
		t.shard.Wheel.Disarm(&t.timer)
		t.respond()
	}
}

// Failed responds with an error.
func (t *transactionalCommit) Failed(err *proto.Error) {
	if !t.canceled {
		t.shard.Wheel.Disarm(&t.timer)
		t.shard.Reject(&t.request, err)
	}
}

func (t *transactionalCommit) onTimeout() {
	t.rpc.Cancel()
	t.canceled = true
	t.shard.Reject(&t.request, port.ErrTimedOutRequest)
}
