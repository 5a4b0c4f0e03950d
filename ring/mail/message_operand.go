package mail

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A message has room for one integer operand, whose meaning depends on the kind of the request.
// This file has a pair of accessors for each meaning. They share the field, so a message uses only one pair.

// OwnerEpoch returns the epoch under which a group's member owns a partition, or -1 if there is none.
// The messages about a group's offsets and members have it.
func (m *Message) OwnerEpoch() int64 { return m.operand }

// SetOwnerEpoch sets the value of OwnerEpoch.
func (m *Message) SetOwnerEpoch(epoch int64) { m.operand = epoch }

// NextOffset returns the offset after the records that an archive has stored, read or kept. The responses to
// MessageAppendInternal, MessageReadArchive and MessageTrimArchive have it.
func (m *Message) NextOffset() core.Offset { return core.Offset(m.operand) }

// SetNextOffset sets the value of NextOffset.
func (m *Message) SetNextOffset(next core.Offset) { m.operand = int64(next) }

// ExpectedLogEnd returns the offset at which a MessageRequeue must be stored, or -1 if any offset will do.
func (m *Message) ExpectedLogEnd() core.Offset { return core.Offset(m.operand) }

// SetExpectedLogEnd sets the value of ExpectedLogEnd.
func (m *Message) SetExpectedLogEnd(end core.Offset) { m.operand = int64(end) }

// ErrorLimit returns the Limit of the proto.Error with which a partition rejected a MessageAppendInternal
// or a MessageRequeue.
func (m *Message) ErrorLimit() uint64 { return uint64(m.operand) }

// SetErrorLimit sets the value of ErrorLimit.
func (m *Message) SetErrorLimit(limit uint64) { m.operand = int64(limit) }

// QueueHold returns the reason why a queue group's deliveries are held back. The response to
// MessageQueueReport has it.
func (m *Message) QueueHold() proto.QueueHold { return proto.QueueHold(m.operand) }

// SetQueueHold sets the value of QueueHold.
func (m *Message) SetQueueHold(hold proto.QueueHold) { m.operand = int64(hold) }

// RequestingPartition returns the partition that sent a MessageIsolate.
func (m *Message) RequestingPartition() core.PartitionID { return core.PartitionID(m.operand) }

// SetRequestingPartition sets the value of RequestingPartition.
func (m *Message) SetRequestingPartition(id core.PartitionID) { m.operand = int64(id) }

// WaitingGroups returns the number of other groups that are waiting to be created. The response to
// MessageCountGroups has it.
func (m *Message) WaitingGroups() int { return int(m.operand) }

// SetWaitingGroups sets the value of WaitingGroups.
func (m *Message) SetWaitingGroups(groups int) { m.operand = int64(groups) }
