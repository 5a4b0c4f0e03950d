package core

import (
	"encoding/binary"
	"time"
)

// TransactionsTopic stores the state of transactional IDs. The leader of an ID's partition is the
// ID's coordinator. The log contains only internal frames, and no records.
const TransactionsTopic = "__pulsemq.transactions"

// TransactionsPartitions is the number of partitions of TransactionsTopic. It must never change,
// because IDs would move to other coordinators.
const TransactionsPartitions = 16

const (
	// TransactionalIDBytesMax limits a Kafka client's transactional.id.
	TransactionalIDBytesMax = 255

	// TransactionNameBytesMax limits the random name from which the broker makes an SDK's
	// transactional ID.
	TransactionNameBytesMax = 64

	// IntentsPerTransactionMax limits the intents of one transaction, and IntentsPerPartitionMax
	// the open intents of one partition.
	IntentsPerTransactionMax = 10_000
	IntentsPerPartitionMax   = 4096

	// UnfinishedTransactionsMax limits an ID's transactions that are decided but whose markers are
	// not all committed.
	UnfinishedTransactionsMax = 8

	// TransactionsBytesMax limits the stored state of one coordinator.
	TransactionsBytesMax = 12 << 20

	// TransactionEpochMax is the last epoch of a transactional producer ID.
	TransactionEpochMax = 32_766

	// TransactionTimeoutDefault applies to an SDK's transaction that sets no timeout.
	TransactionTimeoutDefault = 10 * time.Second
)

// A transactional producer ID is TransactionalProducerMin | counter<<10 | the partition of its
// coordinator.
const (
	TransactionalProducerMin ProducerID = 1 << 52

	coordinatorBits = 10
)

// TransactionalProducer returns the producer ID that a coordinator allocates for a counter value
// below 2^42.
func TransactionalProducer(coordinator PartitionNumber, counter int64) ProducerID {
	return TransactionalProducerMin | ProducerID(counter)<<coordinatorBits | ProducerID(coordinator)
}

// Transactional reports whether the ID is in the range that coordinators allocate.
func (id ProducerID) Transactional() bool { return id>>52 == 1 }

// Coordinator returns the partition of TransactionsTopic that allocated a transactional ID. An ID
// that a client made up may name a partition that does not exist.
func (id ProducerID) Coordinator() PartitionNumber {
	return PartitionNumber(id & (1<<coordinatorBits - 1))
}

// Producer is a producer ID with an epoch. The zero value means no transactional producer.
type Producer struct {
	ID    ProducerID
	Epoch int16
}

// IntentKind is the kind of work in an intent. The numbers are stored.
type IntentKind uint8

const (
	// IntentRun is the batches that one producer ID and epoch appended to a partition.
	IntentRun IntentKind = 1
	// IntentOffset is a group's offset that takes effect if the transaction commits.
	IntentOffset IntentKind = 2
	// IntentJobs is jobs that are acknowledged if the transaction commits.
	IntentJobs IntentKind = 3
)

// IntentID identifies an intent, which is a transaction's work in one partition, by its producer
// and by where it starts in the partition's log.
type IntentID struct {
	Producer Producer
	Term     Term
	Index    Index
	// Position tells apart the intents that start in the same frame.
	Position uint32
}

// IntentIDBytes is the size of an encoded IntentID:
//
//	producer ID i64 | epoch i16 | term u32 | index u64 | position u32
const IntentIDBytes = 26

// Append appends the encoding of the ID.
func (id IntentID) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(id.Producer.ID))
	b = binary.BigEndian.AppendUint16(b, uint16(id.Producer.Epoch))
	b = binary.BigEndian.AppendUint32(b, uint32(id.Term))
	b = binary.BigEndian.AppendUint64(b, uint64(id.Index))
	return binary.BigEndian.AppendUint32(b, id.Position)
}

// ParseIntentID decodes the first IntentIDBytes of b.
func ParseIntentID(b []byte) IntentID {
	return IntentID{
		Producer: Producer{ProducerID(binary.BigEndian.Uint64(b)), int16(binary.BigEndian.Uint16(b[8:]))},
		Term:     Term(binary.BigEndian.Uint32(b[10:])),
		Index:    Index(binary.BigEndian.Uint64(b[14:])),
		Position: binary.BigEndian.Uint32(b[22:]),
	}
}

// TransactionalIDProblem returns the reason why a transactional ID or an SDK's name for one is
// invalid, or "".
func TransactionalIDProblem(id string, bytesMax int) string {
	return nameProblem("transactional ID", id, bytesMax)
}
