package mail

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// CreateTransactionsTopic asks the metadata shard to create core.TransactionsTopic.
type CreateTransactionsTopic struct{}

// Transaction names the transaction that a write belongs to. It is the Body of a transactional
// RequestProduce, and a field of CommittedOffset and Settle. It is read-only, so requests may share
// one.
type Transaction struct {
	ID       string // the transactional ID, which the client is allowed to use
	Producer core.Producer
	Replay   Replay // only for a RequestProduce
}

// Replay says how a partition checks a batch that replays dead letters. See proto.ReplayChecks.
type Replay struct {
	Marked   bool // the batch is a replay, whatever its headers are
	Force    bool
	KeysFrom core.Offset
	// Groups has the groups whose jobs the client could check before KeysFrom. If it is nil, those are all groups.
	Groups GroupAccess
}

// GroupAccess is a client's permission to see groups. It is immutable and comparable.
type GroupAccess interface{ SeesGroup(name string) bool }

// Hides reports whether the client may not see a group.
func (r Replay) Hides(group string) bool { return r.Groups != nil && !r.Groups.SeesGroup(group) }

// TransactionOp is the operation that a TransactionCommand requests.
type TransactionOp uint8

const (
	// TransactionInit is InitProducerId or INIT_TRANSACTION.
	TransactionInit TransactionOp = iota + 1
	// TransactionAdd is AddPartitionsToTxn, or AddOffsetsToTxn if it has no partitions.
	TransactionAdd
	// TransactionEnd is EndTxn or END_TRANSACTION.
	TransactionEnd
	// TransactionAbort is an operator's abort.
	TransactionAbort
	// TransactionDescribe describes one ID with its partitions.
	TransactionDescribe
	// TransactionList lists the IDs that sort after ID, without their partitions.
	TransactionList
)

// TransactionCommand is the Body of RequestTransaction.
type TransactionCommand struct {
	Op TransactionOp
	ID string // the transactional ID
	// Producer is the client's. For TransactionInit and TransactionAbort it may be zero.
	Producer core.Producer
	// Native marks an SDK's request. The coordinator ends the ID when the request's connection
	// closes.
	Native bool
	// Owner is the principal that sent the command.
	Owner IDOwner
	// View is the reactor's newest View. The coordinator uses it to name partitions.
	View core.View

	Timeout    time.Duration      // TransactionInit
	Client     string             // TransactionInit: the client's name and address, for operators
	Partitions []core.PartitionID // TransactionAdd
	Commit     bool               // TransactionEnd
	// NewEpoch is set for END_TRANSACTION and for EndTxn from version 5, whose clients take a new
	// epoch from the response.
	NewEpoch bool
	Origin   Origin // of a Kafka client's request

	// For TransactionList.
	OpenOnly bool
	IdleAges bool // an ID without a transaction reports the time since its last use as its age
	PageMax  int
	Visible  func(id string) bool // nil if all IDs are visible
	// Moved asks for the IDs that this node coordinated until a moment ago. It goes to a partition that
	// another node leads.
	Moved bool
	// Watch starts or ends a backup's watch of an epoch, instead of listing IDs.
	Watch *proto.ProducerWatch
}

// Origin tells a coordinator which connection a Kafka request came from, so that it can recognize a
// delayed request on a connection that the client has abandoned.
type Origin struct {
	Node core.NodeID
	// Connection is unique on its node, also across restarts. It is never 0.
	Connection uint64
	// Token is from the last challenge of this transactional ID on the connection, or zero.
	Token ChallengeToken
	// Greeted is when the connection's ApiVersions was answered with nothing pipelined after it, or
	// 0. It is monotonic time on Node, so only a coordinator on that node can use it.
	Greeted int64
	// Opened is when the connection was accepted, in the same time as Greeted. It is 0 unless the
	// client may be unable to retry after a challenge.
	Opened int64
}

// ChallengeToken is the state of an ID's binding to a connection at the time of a challenge.
type ChallengeToken struct {
	LeaderEpoch core.LeaderEpoch
	Bindings    uint32 // never 0 in a challenge
}

// TransactionResult is the Body of the ResponseAdmin for a RequestTransaction. A request that did not
// reach its coordinator, or whose coordinator stopped, gets a ResponseError instead.
type TransactionResult struct {
	// Err is INVALID_PRODUCER_EPOCH for a fenced Kafka producer, TRANSACTION_BUSY for a challenge,
	// or another error of the command.
	Err      *proto.Error
	Token    ChallengeToken // with a challenge
	Producer core.Producer  // for the next transaction, after TransactionInit and TransactionEnd

	Transactions []proto.TransactionInfo
	More         bool // TransactionList: more IDs follow
}

// ProducerState is what a partition remembers about an idempotent or transactional producer.
type ProducerState struct {
	Producer     core.Producer
	LastSequence int32
	LastTime     int64       // of its last batch, in Unix milliseconds
	OpenFrom     core.Offset // the first offset of its open run, or -1
}
