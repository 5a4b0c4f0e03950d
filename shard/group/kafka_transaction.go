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

// transactionalCommit is the part of an offsetsCall that only TxnOffsetCommit needs. After the usual
// check of the member, the call takes three steps:
//
//  1. It asks the transaction's coordinator for the transaction's number. Older clients keep one
//     epoch for many transactions, and the number keeps a delayed offset out of the next one.
//  2. It stages the offsets in their partitions.
//  3. It checks the member again, once a quorum has confirmed this coordinator. The member may have
//     been replaced in the meantime, and its successor may already have read the old offsets.
type transactionalCommit struct {
	call        *offsetsCall
	coordinator core.PartitionID // of the transaction
	rpc         port.RPC
	number      int32
	canceled    bool
}

func (c *Coordinator) newTransactionalCommit(call *offsetsCall) (*transactionalCommit, *proto.Error) {
	topic := c.shard().Ports.View().TopicByName(core.TransactionsTopic)
	if topic == nil {
		return nil, progress.ErrNoTransactions
	}
	if !c.shard().CanSendRPC() {
		return nil, errOverloadedGroups
	}
	number := proto.TransactionCoordinator(call.body.Transaction.ID, uint32(len(topic.Partitions)))
	return &transactionalCommit{call: call, coordinator: topic.Partitions[number].ID}, nil
}

// begin asks for the transaction's number.
func (t *transactionalCommit) begin() {
	m, b := t.call.shard, t.call.body
	m.Wheel.Arm(&t.call.timer, t.call, m.Now+int64(offsetsTimeout))
	if !slices.ContainsFunc(b.Offsets, func(o mail.GroupOffset) bool { return o.RejectCode == kafkaNone }) {
		t.confirm()
		return
	}
	query := mail.NumberQuery{Transaction: *b.Transaction, Origin: b.Origin}
	m.SendRPC(&t.rpc, t, &mail.Message{Kind: mail.MessageTransactionNumber,
		Partition: t.coordinator, Body: query.Append(nil)})
}

// OnResponse stages the offsets, unless the transaction's coordinator has rejected the request.
func (t *transactionalCommit) OnResponse(response *mail.Message) {
	m, b, code := t.call.shard, t.call.body, response.Code
	switch code {
	case proto.CodeNone:
		t.number = int32(response.Records)
		t.call.advance()
		return
	case proto.CodeTransactionBusy:
		b.Origin.Token = mail.ParseChallengeToken(response.Body)
	case proto.CodeUnknownTopic: // the client would take this to mean the offset's topic
		code = proto.CodePartitionUnavailable
	}
	for i := range b.Offsets {
		b.Offsets[i].Code = code
	}
	m.Wheel.Disarm(&t.call.timer)
	m.Reply(&t.call.request, b)
}

// stageBody returns the body of the message that stages an offset.
func (t *transactionalCommit) stageBody(o *mail.GroupOffset) []byte {
	c := t.call
	return progress.AppendStageOffset(c.body.Transaction.ID, &offsetstate.Entry{Kind: offsetstate.Seek, Group: c.group,
		Epoch: c.epoch, Offset: o.Offset, LastEpoch: o.LastEpoch, Metadata: o.Metadata,
		Intent: core.IntentID{Producer: c.body.Transaction.Producer}, Number: t.number})
}

func (t *transactionalCommit) confirm() { t.call.state.coordinator.partition.Confirm(0, t) }

// Committed checks the member again, and responds.
func (t *transactionalCommit) Committed() {
	call, e := t.call, t.call.state
	if e.coordinator.ByName[e.Name] != e || e.deletion != nil {
		t.Failed(errGroupBeingDeleted) // the offsets may have been discarded
	} else if !t.canceled {
		e.checkCommit(call.body)
		call.shard.Wheel.Disarm(&call.timer)
		call.shard.Reply(&call.request, call.body)
	}
}

// Failed responds with an error.
func (t *transactionalCommit) Failed(err *proto.Error) {
	if !t.canceled {
		t.call.shard.Wheel.Disarm(&t.call.timer)
		t.call.shard.Reject(&t.call.request, err)
	}
}

// cancel is called when the request has timed out.
func (t *transactionalCommit) cancel() {
	t.rpc.Cancel()
	t.canceled = true
}
