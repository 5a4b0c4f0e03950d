package mail

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// MessageBodyBytesMax bounds the body of a message between nodes.
const MessageBodyBytesMax = core.BatchBytesMax + 16

// codeHasMapVersion is a flag in the encoding of a response's code.
const codeHasMapVersion = 1 << 15

// ErrMessage reports a malformed message body.
var ErrMessage = errors.New("malformed message between shards")

// AppendBody appends the encoding of a message, except for its kind and addresses, which the
// connection between the nodes carries. All integers are big-endian.
//
//	ANSWER               request u64 | code u16 | records u32 | operand i64 | time i64 [| map version u64] | body
//	FIND_OFFSETS         request u64 | group [| 0 u8 | epoch u64]
//	DELETE_OFFSETS       request u64 | operand i64 | group [| 0 u8 | epoch u64]
//	FIND_GROUP           request u64 | partition u64 | group
//	SET_OFFSET           request u64 | partition u64 | operand i64 | length u16 | body | group
//	SHARE_GROUP          as SET_OFFSET
//	QUEUE_REPORT         as SET_OFFSET
//	QUEUE_PERMITS        as SET_OFFSET
//	START_QUEUE          as SET_OFFSET
//	ISOLATE              as SET_OFFSET
//	CHECK_FILTER         as SET_OFFSET
//	FIND_SUBSCRIBER      as SET_OFFSET
//	OFFSET_RESET         as SET_OFFSET
//	TAKEOVER             as SET_OFFSET
//	GET_OFFSET           request u64 | partition u64 | group
//	GET_STABLE_OFFSET    as SET_OFFSET
//	LIST_OFFSETS         request u64 | group [| 0 u8 | epoch u64]
//	LIST_LAGGING         request u64
//	SCRUB_REPLICA        request u64 | body
//	COUNT_GROUPS         request u64 | partition u64 | body
//	READ_ARCHIVE         as COUNT_GROUPS
//	TRIM_ARCHIVE         as COUNT_GROUPS
//	FLUSH_ARCHIVE        as COUNT_GROUPS
//	HANDOVER             as COUNT_GROUPS
//	SETTLE               as COUNT_GROUPS
//	LIST_GROUPS          as COUNT_GROUPS
//	COUNT_HARM           as COUNT_GROUPS
//	0x70 to 0x73         as COUNT_GROUPS (transactions)
//	FIND_PRODUCERS       request u64 | body
//	APPEND_DEAD_LETTERS  request u64 | partition u64 | batch
//	AWAIT_METADATA       request u64 | epoch u64
//	CONSENSUS            request u64 (0) | body
//	NODE_START           request u64 (0) | body
//	REPLICA_REPORT       request u64 (0) | body
//	REPLICA_ORDER        request u64 (0) | body
//	TOKEN                request u64 (0) | body
//	MEMORY               request u64 (0) | body
//
// Group and batch extend to the end of the body. In FIND_GROUP and in the messages with an epoch, a
// zero byte and a TopicFilter may precede the group. A response has a map version if its code has the bit
// codeHasMapVersion.
func (m *Message) AppendBody(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, m.RequestID)
	switch m.Kind {
	case MessageResponse:
		return m.appendResponse(b)
	case MessageSetOffset, MessageShareGroup, MessageQueueReport, MessageQueuePermits,
		MessageGetStableOffset, MessageStartQueue, MessageIsolate, MessageCheckFilter, MessageFindSubscriber,
		MessageOffsetReset, MessageTakeover, MessageListWorkers:
		b = binary.BigEndian.AppendUint64(b, uint64(m.Partition))
		b = binary.BigEndian.AppendUint64(b, uint64(m.operand))
		b = binary.BigEndian.AppendUint16(b, uint16(len(m.Body)))
		return append(append(b, m.Body...), m.Group...)
	case MessageListLagging:
		return b
	case MessageFindOffsets, MessageListOffsets:
		return m.appendGroupAndEpoch(b)
	case MessageDeleteOffsets:
		return m.appendGroupAndEpoch(binary.BigEndian.AppendUint64(b, uint64(m.operand)))
	case MessageFindGroup:
		return m.appendTopicsAndGroup(binary.BigEndian.AppendUint64(b, uint64(m.Partition)))
	case MessageGetOffset:
		return append(binary.BigEndian.AppendUint64(b, uint64(m.Partition)), m.Group...)
	case MessageAppendInternal:
		return append(binary.BigEndian.AppendUint64(b, uint64(m.Partition)), m.Batch...)
	case MessageCountGroups, MessageJoinTransaction, MessageEndIntents, MessageTransactionNumber,
		MessageStageOffset, MessageReadArchive, MessageTrimArchive, MessageFlushArchive, MessageHandover,
		MessageSettle, MessageListGroups, MessageCountHarm:
		return append(binary.BigEndian.AppendUint64(b, uint64(m.Partition)), m.Body...)
	case MessageAwaitMetadata:
		return binary.BigEndian.AppendUint64(b, m.Epoch)
	case MessageConsensus, MessageNodeStart, MessageReplicaReport, MessageReplicaCommand,
		MessageScrubReplica, MessageToken, MessageMemory, MessageFindProducers:
		return append(b, m.Body...)
	}
	core.Assert(false, "messages that apply a metadata change must not leave the node")
	return nil
}

func (m *Message) appendResponse(b []byte) []byte {
	code := uint16(m.Code)
	if m.MapVersion != 0 {
		code |= codeHasMapVersion
	}
	b = binary.BigEndian.AppendUint16(b, code)
	b = binary.BigEndian.AppendUint32(b, m.Records)
	b = binary.BigEndian.AppendUint64(b, uint64(m.operand))
	b = binary.BigEndian.AppendUint64(b, uint64(m.Time))
	if m.MapVersion != 0 {
		b = binary.BigEndian.AppendUint64(b, m.MapVersion)
	}
	return append(b, m.Body...)
}

func (m *Message) appendTopicsAndGroup(b []byte) []byte {
	if len(m.Body) == TopicFilterBytes {
		b = append(append(b, 0), m.Body...)
	}
	return append(b, m.Group...)
}

func (m *Message) appendGroupAndEpoch(b []byte) []byte {
	if b = m.appendTopicsAndGroup(b); m.Epoch != 0 {
		b = binary.BigEndian.AppendUint64(append(b, 0), m.Epoch)
	}
	return b
}

// Routable reports whether messages of this kind may be sent to another node.
func (k MessageKind) Routable() bool {
	return k >= MessageResponse && k <= MessageReplicaCommand ||
		k >= MessageShareGroup && k <= MessageListOffsets || k == MessageListLagging || k == MessageFindSubscriber ||
		k == MessageQueueReport || k == MessageQueuePermits || k == MessageStartQueue || k == MessageIsolate ||
		k == MessageScrubReplica || k == MessageToken || k == MessageMemory || k == MessageCountGroups ||
		k == MessageReadArchive || k == MessageTrimArchive || k == MessageFlushArchive || k == MessageCheckFilter ||
		k == MessageOffsetReset || k == MessageTakeover || k == MessageHandover || k == MessageSettle ||
		k == MessageListGroups || k == MessageListWorkers || k == MessageCountHarm || k.aboutTransactions()
}

// ParseMessage parses the output of AppendBody. Only Batch and Body alias the input.
func ParseMessage(kind MessageKind, from, to Address, body []byte) (Message, error) {
	m := Message{Kind: kind, From: from, To: to}
	if !kind.Routable() {
		return m, fmt.Errorf("%w: this build does not support kind %d", ErrMessage, kind)
	}
	if len(body) > MessageBodyBytesMax {
		return m, fmt.Errorf("%w: the body is %d bytes, but the limit is %d", ErrMessage, len(body),
			MessageBodyBytesMax)
	}
	r := bodyReader{core.Decoder{Rest: body}}
	m.RequestID = r.U64()
	switch kind {
	case MessageResponse:
		code := r.U16()
		m.Code, m.Records = proto.Code(code&^codeHasMapVersion), r.U32()
		m.operand, m.Time = int64(r.U64()), int64(r.U64())
		if code&codeHasMapVersion != 0 {
			m.MapVersion = r.U64()
			r.Require(m.MapVersion != 0)
		}
		if len(r.Rest) > 0 {
			m.Body = r.Rest
		}
	case MessageSetOffset, MessageShareGroup, MessageQueueReport, MessageQueuePermits,
		MessageGetStableOffset, MessageStartQueue, MessageIsolate, MessageCheckFilter, MessageFindSubscriber,
		MessageOffsetReset, MessageTakeover, MessageListWorkers:
		m.Partition, m.operand = core.PartitionID(r.U64()), int64(r.U64())
		m.Body = r.Take(int(r.U16()))
	case MessageListLagging:
		r.Require(len(r.Rest) == 0)
	case MessageFindOffsets, MessageListOffsets:
		m.Body, m.Epoch = r.topicsBeforeGroup(), r.epochAfterGroup()
	case MessageDeleteOffsets:
		m.operand, m.Body, m.Epoch = int64(r.U64()), r.topicsBeforeGroup(), r.epochAfterGroup()
	case MessageFindGroup:
		m.Partition, m.Body = core.PartitionID(r.U64()), r.topicsBeforeGroup()
	case MessageGetOffset, MessageAppendInternal:
		m.Partition = core.PartitionID(r.U64())
	case MessageCountGroups, MessageJoinTransaction, MessageEndIntents, MessageTransactionNumber,
		MessageStageOffset, MessageReadArchive, MessageTrimArchive, MessageFlushArchive, MessageHandover,
		MessageSettle, MessageListGroups, MessageCountHarm:
		m.Partition = core.PartitionID(r.U64())
		m.Body = r.Rest
	case MessageAwaitMetadata:
		m.Epoch = r.U64()
		r.Require(len(r.Rest) == 0)
	case MessageConsensus, MessageNodeStart, MessageReplicaReport, MessageReplicaCommand,
		MessageScrubReplica, MessageToken, MessageMemory, MessageFindProducers:
		m.Body = r.Rest
	}
	if r.Failed {
		return m, fmt.Errorf("%w: the body of a message of kind %d is truncated (%d bytes)", ErrMessage,
			kind, len(body))
	}
	switch kind {
	case MessageFindOffsets, MessageDeleteOffsets, MessageFindGroup, MessageSetOffset,
		MessageGetOffset, MessageListOffsets, MessageShareGroup, MessageQueueReport,
		MessageQueuePermits, MessageGetStableOffset, MessageStartQueue, MessageIsolate, MessageCheckFilter, MessageFindSubscriber,
		MessageOffsetReset, MessageTakeover, MessageListWorkers:
		m.Group = string(r.Rest)
		if problem := core.GroupNameProblem(m.Group); problem != "" {
			return m, fmt.Errorf("%w: %s", ErrMessage, problem)
		}
	case MessageAppendInternal:
		var err error
		if m.Batch, err = proto.ParseBatch(r.Rest); err == nil {
			err = m.Batch.ValidateCRC()
		}
		if err != nil {
			return m, fmt.Errorf("%w: dead letters: %w", ErrMessage, err)
		}
	}
	return m, nil
}

// bodyReader reads the fields of a message's body.
type bodyReader struct{ core.Decoder }

// epochAfterGroup removes the optional epoch after the group name. This is unambiguous because
// names contain no zero bytes.
func (r *bodyReader) epochAfterGroup() (epoch uint64) {
	if at := len(r.Rest) - 9; at >= 0 && r.Rest[at] == 0 {
		if epoch = binary.BigEndian.Uint64(r.Rest[at+1:]); epoch != 0 {
			r.Rest = r.Rest[:at]
		}
	}
	return epoch
}

// topicsBeforeGroup reads an optional TopicFilter. A group's name never contains a zero byte.
func (r *bodyReader) topicsBeforeGroup() []byte {
	if len(r.Rest) <= TopicFilterBytes || r.Rest[0] != 0 {
		return nil
	}
	return r.Take(1 + TopicFilterBytes)[1:]
}
