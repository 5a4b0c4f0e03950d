package mail

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// ResponseKind is the type of a Response.
type ResponseKind uint8

const (
	// ResponseError fails the request with Err.
	ResponseError ResponseKind = iota + 1
	ResponseProduce
	ResponseFetch
	// ResponseSubscribe confirms that a partition was added, or has the reason for failure in Err.
	ResponseSubscribe
	// ResponseDeliver pushes batches, or an error that ends this partition's subscription.
	ResponseDeliver
	ResponseListOffset
	// ResponseDescribe answers RequestDescribe and RequestVerify; Body is a *proto.PartitionDescription.
	ResponseDescribe
	ResponseTrim
	// ResponseAdmin carries a *proto.XxxResponse in Body.
	ResponseAdmin
	// ResponseGroupOffset carries a *CommittedOffsetState in Body; ResponseGroupOffsets a []CommittedOffsetState.
	ResponseGroupOffset
	ResponseGroupOffsets
	// ResponseLease confirms that a partition was added to a lease subscription, or has the reason
	// for failure in Err.
	ResponseLease
	// ResponseLeased pushes leased records: Body is a *Leased, and Batches holds their batches. If
	// Err is set, it instead removes the partition from the lease subscription, and has no Batches
	// or Body. More means that the credit is used up and more records are available.
	ResponseLeased
	// ResponseLeaseCredit returns Records of credit in response to a recall, and has the recall's ID.
	// More means that the shard has records but no credit. The shard also sends that unprompted,
	// once until it gets credit.
	ResponseLeaseCredit
	// ResponseSettle carries a *proto.SettleResponse in Body, or the request's *Settle if that has a Response.
	// It is sent once the outcomes are durable.
	ResponseSettle
	// ResponseQueue carries a *proto.QueuePartition in Body; ResponseQueues a []proto.QueuePartition.
	ResponseQueue
	ResponseQueues
	// ResponseFetchSet returns a FetchSet with its results. Batches links the batches of all its
	// parts.
	ResponseFetchSet
	// ResponseWatch reports that a watched Partition has SizeBytes available. See FetchPart.
	ResponseWatch
	ResponseTimer
	// ResponsePause tells a reactor to hold the requests for Partition, which is about to leave the shard. It is
	// for no connection, and the reactor confirms it with RequestPaused.
	ResponsePause
	// ResponseResume ends the pause. The ShardMap then names the partition's new shard, or still the old one.
	ResponseResume
	// ResponseMoved gives back the *Request in Body, which the reactor sends again when the move has ended.
	ResponseMoved
)

// Response is one message from a shard to a reactor, copied by value into the ring.
type Response struct {
	Kind       ResponseKind
	Durability core.Durability // ResponseProduce: the level reached
	Duplicate  bool            // ResponseProduce: the batch was stored before
	// More means for ResponseFetch that another response to this request follows. See also
	// ResponseLeased and ResponseLeaseCredit.
	More     bool
	Recalled bool   // ResponseLeaseCredit: it answers a recall
	Records  uint32 // ResponseLeaseCredit: the credit returned

	Conn ConnRef
	ID   uint64

	Partition   core.PartitionID
	LeaderEpoch core.LeaderEpoch

	Offset core.Offset // base offset, or the offset looked up (-1: none)
	// Timestamp is the append time or the found record's timestamp in milliseconds, or -1 for none.
	Timestamp      int64
	LogStartOffset core.Offset
	// HighWatermark is the stable offset, which native clients know by this name. Blocked counts the
	// offsets from there to the actual high watermark. They wait for an open transaction.
	HighWatermark, Blocked core.Offset
	LogEndOffset           core.Offset
	SizeBytes              int64

	// Received is copied from the request, to measure end-to-end latency.
	Received int64

	// Err is set for ResponseError and for per-partition failures.
	Err *proto.Error
	// Batches holds the batches of ResponseFetch and ResponseDeliver; nil when there are none.
	Batches *Batches
	// Body is a *proto.XxxResponse. For ResponseProduce, it is a *proto.DroppedRecords, Mirrored or
	// nil.
	Body any
}

// Batches holds outgoing record batches, in order. It belongs to the reactor until the reactor
// returns it. Slices point into slabs that the shard retains until then. Shards pool Batches.
type Batches struct {
	Slices [][]byte
	// Bytes is the total length of Slices.
	Bytes int
	// Slabs are released by the shard when the batches return.
	Slabs []*core.Slab
	// Owner identifies the work that the shard resumes when the batches return. Reactors must not
	// touch it.
	Owner any
	// Next links more Batches of the same shard, which are returned together with these.
	Next *Batches
}

// ErrOffloadedOnFollower is a follower's error for a read of records that it has only in the bucket.
// The reader must go to the leader.
var ErrOffloadedOnFollower = &proto.Error{Code: proto.CodeNotLeader,
	Text: "these records are in tiered storage, which only the partition's leader reads"}
