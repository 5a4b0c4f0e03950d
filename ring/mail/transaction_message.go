package mail

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Messages about transactions. Most have a Partition.
const (
	// MessageJoinTransaction asks a coordinator to register intents. Body is a list of Join. The
	// response's Body has a JoinResult for each, one byte long.
	MessageJoinTransaction MessageKind = 0x70
	// MessageEndIntents asks a partition to write markers. Body is a list of Decision. It is
	// answered once all of them are committed.
	MessageEndIntents MessageKind = 0x71
	// MessageTransactionNumber asks a coordinator for the number of a Kafka client's transaction
	// within its epoch. Body is a NumberQuery. The response has the number in Records, or the code
	// TRANSACTION_BUSY with a ChallengeToken in Body.
	MessageTransactionNumber MessageKind = 0x72
	// MessageStageOffset asks a partition to stage a Kafka client's offset. Package shard/progress
	// defines its Body.
	MessageStageOffset MessageKind = 0x73
	// MessageGetStableOffset is a MessageGetOffset that first waits for the transactions that have
	// staged an offset for Group. It gets TRANSACTION_BUSY if they take too long. If OwnerEpoch is not 0,
	// the partition then raises the group's owner epoch to it.
	MessageGetStableOffset MessageKind = 0x74
	// MessageFindProducers asks a shard which SDK producers are still connected to it from when it was
	// their coordinator. Both Body and the response's Body list producer IDs, each an i64. It has no
	// Partition.
	MessageFindProducers MessageKind = 0x75
)

func (k MessageKind) aboutTransactions() bool {
	return k >= MessageJoinTransaction && k <= MessageFindProducers
}

// Join is a partition's request to register an intent:
//
//	intent | partition u64 | kind u8 | number i32 | first offset i64 | length u16 | transactional ID
type Join struct {
	Intent    core.IntentID
	Partition core.PartitionID
	Kind      core.IntentKind
	Number    int32       // of the transaction within its epoch for a Kafka client's offset, or -1
	First     core.Offset // of a run, or -1
	// TransactionalID is that of the request that caused the join. It is empty when a leader repeats
	// a join on its own.
	TransactionalID string
	// CheckOnly asks about the intent without registering it. It is the high bit of the kind.
	CheckOnly bool
}

// OwnerCheck returns a Join that names no intent, and only asks whether a transactional ID has a
// producer ID and epoch. If it has, the result is OwnerConfirmed.
func OwnerCheck(t *Transaction) Join {
	return Join{Intent: core.IntentID{Producer: t.Producer}, Kind: core.IntentRun, Number: -1, First: -1,
		TransactionalID: t.ID, CheckOnly: true}
}

// IsOwnerCheck reports whether the join comes from OwnerCheck.
func (j *Join) IsOwnerCheck() bool { return j.CheckOnly && j.Partition == 0 }

// OwnerConfirmed is the result of an OwnerCheck that has passed. The intent is all that is rejected.
const OwnerConfirmed = JoinRejected

// OutcomeQuery returns a Join with which a group's coordinator asks about a staged offset. The result is
// JoinGranted, JoinCommitted or JoinAborted, or JoinFenced if the outcome is unknown.
func OutcomeQuery(partition core.PartitionID, intent core.IntentID) Join {
	return Join{Intent: intent, Partition: partition, Kind: core.IntentOffset, Number: outcomeQueryNumber, First: -1,
		CheckOnly: true}
}

const outcomeQueryNumber = -2

// IsOutcomeQuery reports whether the join comes from OutcomeQuery.
func (j *Join) IsOutcomeQuery() bool { return j.CheckOnly && j.Number == outcomeQueryNumber }

// JoinResult is a coordinator's response to a Join. The numbers are sent between nodes.
type JoinResult uint8

const (
	// JoinGranted means that the intent is part of the open transaction.
	JoinGranted JoinResult = iota
	// JoinCommitted and JoinAborted mean that the intent's transaction is decided.
	JoinCommitted
	JoinAborted
	// JoinFenced means that the intent is not registered, and that its epoch has passed or its
	// producer is unknown. The partition aborts the intent.
	JoinFenced
	// JoinRejected means that the intent is not registered and cannot be part of the open
	// transaction. The partition aborts the intent.
	JoinRejected
	// JoinTooLarge is JoinRejected for a transaction that has core.IntentsPerTransactionMax intents.
	JoinTooLarge
	// JoinWrongID means that the producer ID belongs to another transactional ID, or that the ID has
	// expired. The partition fails the request that named this ID.
	JoinWrongID
	// JoinLater means that the coordinator has no room now. The partition asks again.
	JoinLater
)

// joinCheckOnly is set in the kind of a Join that must not register its intent.
const joinCheckOnly = 0x80

// Append appends the encoding of the join.
func (j *Join) Append(b []byte) []byte {
	kind := uint8(j.Kind)
	if j.CheckOnly {
		kind |= joinCheckOnly
	}
	b = append(binary.BigEndian.AppendUint64(j.Intent.Append(b), uint64(j.Partition)), kind)
	b = binary.BigEndian.AppendUint32(b, uint32(j.Number))
	return appendText(binary.BigEndian.AppendUint64(b, uint64(j.First)), j.TransactionalID)
}

// ParseJoins decodes the Body of MessageJoinTransaction.
func ParseJoins(body []byte) (joins []Join, ok bool) {
	r := bodyReader{core.Decoder{Rest: body}}
	for len(r.Rest) > 0 {
		j := Join{Intent: r.intent(), Partition: core.PartitionID(r.U64())}
		kind := r.U8()
		j.Kind, j.CheckOnly = core.IntentKind(kind&^joinCheckOnly), kind&joinCheckOnly != 0
		j.Number, j.First, j.TransactionalID = int32(r.U32()), core.Offset(r.U64()), r.text()
		joins = append(joins, j)
	}
	return joins, !r.Failed
}

// Decision ends the intents of one transaction in one partition:
//
//	commit u8 | gap u8 | count u16 | intents
type Decision struct {
	Commit bool
	// Gap is set for a Kafka client's transaction, whose marker takes one offset, as in Kafka.
	Gap     bool
	Intents []core.IntentID
}

// Append appends the encoding of the decision.
func (d *Decision) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(append(b, flag(d.Commit), flag(d.Gap)), uint16(len(d.Intents)))
	for _, id := range d.Intents {
		b = id.Append(b)
	}
	return b
}

// ParseDecisions decodes the Body of MessageEndIntents.
func ParseDecisions(body []byte) (decisions []Decision, ok bool) {
	r := bodyReader{core.Decoder{Rest: body}}
	for len(r.Rest) > 0 {
		d := Decision{Commit: r.U8() != 0, Gap: r.U8() != 0}
		for n := r.U16(); n > 0 && !r.Failed; n-- {
			d.Intents = append(d.Intents, r.intent())
		}
		decisions = append(decisions, d)
	}
	return decisions, !r.Failed
}

// NumberQuery is the Body of MessageTransactionNumber:
//
//	producer ID i64 | epoch i16 | node u32 | connection u64 | token | greeted i64 | length u16 | ID
type NumberQuery struct {
	Transaction
	Origin Origin
}

// Append appends the encoding of the query.
func (q *NumberQuery) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(q.Producer.ID))
	b = binary.BigEndian.AppendUint16(b, uint16(q.Producer.Epoch))
	b = binary.BigEndian.AppendUint32(b, uint32(q.Origin.Node))
	b = q.Origin.Token.Append(binary.BigEndian.AppendUint64(b, q.Origin.Connection))
	return appendText(binary.BigEndian.AppendUint64(b, uint64(q.Origin.Greeted)), q.ID)
}

// ParseNumberQuery decodes the Body of MessageTransactionNumber.
func ParseNumberQuery(body []byte) (q NumberQuery, ok bool) {
	r := bodyReader{core.Decoder{Rest: body}}
	q.Producer = core.Producer{ID: core.ProducerID(r.U64()), Epoch: int16(r.U16())}
	q.Origin = Origin{Node: core.NodeID(r.U32()), Connection: r.U64(), Token: r.token(),
		Greeted: int64(r.U64())}
	q.ID = r.text()
	return q, r.Finished()
}

// Append appends the encoding of the token:
//
//	leader epoch i32 | bindings u32
func (t ChallengeToken) Append(b []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, uint32(t.LeaderEpoch)),
		t.Bindings)
}

// ParseChallengeToken decodes a token. It returns the zero token if the body has none.
func ParseChallengeToken(body []byte) ChallengeToken {
	r := bodyReader{core.Decoder{Rest: body}}
	if t := r.token(); !r.Failed {
		return t
	}
	return ChallengeToken{}
}

// Err returns the error for a write whose join had this result, or nil if it was granted.
func (j JoinResult) Err() *proto.Error {
	switch j {
	case JoinGranted:
		return nil
	case JoinFenced:
		return proto.CodeInvalidProducerEpoch.Errorf("the transaction has already ended: it timed out, was aborted, or a newer producer has taken over its transactional ID")
	case JoinTooLarge:
		err := proto.CodeTransactionAborted.Errorf("a transaction can have at most %d partitions, offsets and sets of jobs in total: abort it, and split the work into smaller transactions",
			core.IntentsPerTransactionMax)
		err.Limit = core.IntentsPerTransactionMax
		return err
	case JoinWrongID:
		return proto.CodeUnknownTransaction.Errorf("the producer ID belongs to another transactional ID, or the transactional ID has expired")
	}
	return proto.CodeTransactionAborted.Errorf("the write is not part of an open transaction: abort the transaction and start a new one")
}

func flag(set bool) byte {
	if set {
		return 1
	}
	return 0
}

func appendText(b []byte, text string) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(text))), text...)
}

func (r *bodyReader) text() string { return string(r.Take(int(r.U16()))) }

func (r *bodyReader) intent() core.IntentID { return core.ParseIntentID(r.Take(core.IntentIDBytes)) }

func (r *bodyReader) token() ChallengeToken {
	return ChallengeToken{core.LeaderEpoch(r.U32()), r.U32()}
}
