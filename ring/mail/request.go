package mail

import (
	"github.com/pulsemq/pulsemq/core"
)

// RequestKind is the type of a Request.
type RequestKind uint8

const (
	// RequestProduce appends the batch in Slab to Partition. For a transactional batch, Body is a
	// *Transaction.
	RequestProduce RequestKind = iota + 1
	// RequestFetch reads from Offset, waiting up to Wait for BytesMin.
	RequestFetch
	// RequestSubscribe adds Partition to subscription (Conn, ID) from Offset on.
	// It is answered by ResponseSubscribe once, then by ResponseDeliver as credit allows.
	RequestSubscribe
	// RequestUnsubscribe takes Partition off subscription (Conn, ID). Partition 0 ends
	// the subscription on this shard, with the credit that it has left. It has no response.
	RequestUnsubscribe
	// RequestCredit lends Bytes of credit to subscription (Conn, ID) on this shard.
	RequestCredit
	// RequestListOffset looks one offset up: Lookup, Timestamp.
	RequestListOffset
	// RequestDescribe asks for a partition's offsets and size.
	RequestDescribe
	// RequestVerify starts a reread of a partition's sealed data, and gets the same response as
	// RequestDescribe.
	RequestVerify
	// RequestReplicas asks a leader for its followers' progress.
	RequestReplicas
	// RequestReplicaSize asks for the size of this node's replica of Partition, whether it leads or
	// follows. It is answered by ResponseAdmin with an int64.
	RequestReplicaSize
	// RequestTrim deletes records before Offset (-1: all that the client can read).
	RequestTrim
	// RequestSchedule carries a decoded command about scheduled messages in Body, for the partition
	// of a schedule topic. It is answered by ResponseAdmin.
	RequestSchedule
	// RequestFindJob carries a *proto.FindJobRequest in Body. It is answered by ResponseAdmin.
	RequestFindJob
	// RequestCopyJobs carries EXPORT_JOBS or IMPORT_JOBS in Body. It is answered by ResponseAdmin.
	RequestCopyJobs
	// RequestAdmin carries a decoded proto command for the metadata shard: to create, delete or
	// alter a topic, or to allocate a producer ID. A *proto.MetadataRequest in Body creates the
	// named topics that do not exist (topics.auto-create). Its response has no Body, and the result
	// is in the newest View.
	RequestAdmin
	// RequestGroup carries a command about a consumer group, a *GroupCommand in Body, for the
	// partition of core.GroupsTopic that keeps the group. It is answered by ResponseAdmin.
	RequestGroup
	// RequestGroupOffset carries a *CommittedOffset in Body for Partition.
	RequestGroupOffset
	// RequestGroupOffsets asks a shard for a group's commits to all of the shard's partitions. Body
	// is a *Survey.
	RequestGroupOffsets
	// RequestLease adds Partition to lease subscription (Conn, ID). Body is a *Lease. The shard
	// sends ResponseLease once the group's start is durable, and then ResponseLeased as records and
	// credit allow.
	RequestLease
	// RequestUnlease removes Partition from lease subscription (Conn, ID). Outstanding leases stay
	// valid. Partition 0 ends the subscription on this shard, which releases its leases and
	// discards its credit. Those leases count as attempts unless Body is ReleaseLeases. There is no
	// response.
	RequestUnlease
	// RequestLeaseCredit lends Records of credit to lease subscription (Conn, ID) on this shard.
	// There is no response. A shard that does not know the subscription discards the credit.
	RequestLeaseCredit
	// RequestLeaseRecall recalls the unused credit of lease subscription (Conn, ID) from this
	// shard. The shard first leases all that it can, including with credit from the same turn.
	// Otherwise two shards could take one record's credit from each other forever. The response is
	// ResponseLeaseCredit, even if there is no credit or the subscription is unknown.
	RequestLeaseRecall
	// RequestSettle carries a *Settle in Body for Partition. It is answered by ResponseSettle.
	RequestSettle
	// RequestQueue asks for a queue group's state in Partition. Body is the group name, a string.
	// The response lists up to RecordsMax retrying jobs, starting at Offset.
	RequestQueue
	// RequestQueues asks a shard for a queue group's state in all of the shard's partitions where
	// the group has started. Body is a *Survey.
	RequestQueues
	// RequestLagging makes a shard collect the lagging voters from the shards of all nodes. The
	// response is a ResponseAdmin with a Lagging in Body.
	RequestLagging
	// RequestShareGroup has a shard pass the *ShareGroup in Body to the coordinator of Partition,
	// which may be on another node. It is answered by ResponseAdmin.
	RequestShareGroup
	// RequestFetchSet reads and watches the partitions of the *FetchSet in Body, without waiting for
	// records. BytesMax applies to the whole set. It is answered by ResponseFetchSet.
	RequestFetchSet
	// RequestTimer asks for a ResponseTimer after Wait, and replaces Conn's earlier timer.
	RequestTimer
	// RequestUnwatch ends Conn's watches and its timer. There is no response.
	RequestUnwatch
	// RequestTransaction carries a *TransactionCommand in Body, for a partition of
	// core.TransactionsTopic. It is answered by ResponseAdmin with a *TransactionResult.
	RequestTransaction
	// RequestProducers asks for a partition's producers. It is answered by ResponseAdmin with a
	// []ProducerState.
	RequestProducers
	// RequestRemote asks for a partition's tiered storage. If Body is a proto.RemoteAction, the
	// leader first starts that operation. It is answered by ResponseAdmin with a *proto.RemotePartition.
	RequestRemote
	// RequestReturn gives batches back.
	RequestReturn
	// RequestDisconnect drops Conn's waiting requests and subscriptions, and releases its leases.
	// There is no response.
	RequestDisconnect
	// RequestPaused confirms the ResponsePause with the same ID. It follows the reactor's last request for the
	// moving partition. There is no response.
	RequestPaused
	// RequestBalanceShards carries a *proto.BalanceShardsRequest in Body, for the metadata shard. It is answered by
	// ResponseAdmin.
	RequestBalanceShards
)

// Lookup selects the offset that RequestListOffset looks up.
type Lookup uint8

const (
	LookupEarliest Lookup = iota
	LookupLatest
	// LookupTime finds the first record whose timestamp is at or after Timestamp.
	LookupTime
	// LookupMaxTimestamp finds the record with the largest timestamp.
	LookupMaxTimestamp
	// LookupEpochEnd finds the newest leader epoch up to LastEpoch, and the offset after its last
	// record.
	LookupEpochEnd
	// LookupEarliestLocal finds the first offset that the leader can read without the bucket.
	LookupEarliestLocal
	// LookupLatestTiered finds the last offset that has been uploaded to the bucket.
	LookupLatestTiered
	// LookupAppendTime finds an offset below which every record was appended before Timestamp.
	LookupAppendTime
)

// ConnRef identifies a reactor's connection. Slots are reused, so Serial distinguishes a late
// response for a closed connection from a response for the slot's next connection.
type ConnRef struct {
	Slot   uint32
	Serial uint32
}

// Request is one message from a reactor to a shard. It is copied into the ring by value. Fields
// that its kind does not use are zero.
type Request struct {
	Kind    RequestKind
	Acks    uint8 // RequestProduce: as in the command
	Lookup  Lookup
	Reactor uint8 // index of the sender
	// RequestProduce: a producer that the partition does not know may begin with any sequence. In a
	// transaction, this applies only once the partition has evicted a transactional producer.
	AnySequence bool
	// RequestProduce: the max timestamp of a compressed batch may be wrong, and is to be corrected
	RepairTime bool
	// RequestProduce, with RepairTime: a max timestamp that is plausible needs no check
	TrustTime bool
	// RequestProduce: the batch comes from a MIRROR request, and keeps its offsets
	Mirrored bool
	// Gaps is for RequestFetch and RequestFetchSet.
	Gaps Gaps
	// Uncommitted is for a Kafka client's fetch, lookup or trim. It extends the request to the high
	// watermark instead of the stable offset, and a fetch also returns aborted records.
	Uncommitted bool

	Conn ConnRef
	// Principal is a hash of the sender's name, or 0 if it has not authenticated.
	Principal uint32
	ID        uint64 // the request ID from the wire, or the subscription ID

	Partition   core.PartitionID
	LeaderEpoch core.LeaderEpoch // as known to the client; -1 if unknown
	LastEpoch   core.LeaderEpoch // of the last record read; -1 unknown

	// RequestProduce: the batch is Slab.Bytes[Start : Start+Bytes]. A batch of at least
	// core.DirectWriteBytesMin has core.BatchRoomBytes before it and room for padding after it.
	// Small batches may share a slab, each with its own reference. The reactor has validated the
	// header and verified the checksum, and passes on the checksum of the records if it computed
	// it.
	Slab  *core.Slab
	Start uint32
	Bytes uint32 // also the credit of RequestCredit
	// RecordsCRC is the CRC-32C of the records, bytes [61, end) of the batch. For a batch smaller
	// than core.CombineBytesMin, 0 may mean that it was not computed.
	RecordsCRC uint32

	Offset     core.Offset
	Timestamp  int64 // milliseconds since the Unix epoch
	BytesMin   uint32
	BytesMax   uint32
	RecordsMax uint32
	Records    uint32 // credit of RequestLeaseCredit
	// Wait is how long the request may wait, in nanoseconds from Received.
	Wait int64
	// Received is the monotonic time at which the reactor had read the whole request.
	Received int64

	// Body is a *proto.XxxRequest for RequestAdmin.
	Body any
	// Batches are given back by RequestReturn.
	Batches *Batches
}

// ReleaseLeases is the Body of a RequestUnlease from a member that shuts down gracefully.
type ReleaseLeases struct{}

// Gaps selects how a reader sees the offsets of expired, duplicate or aborted records, and those that
// end a Kafka producer's transaction.
type Gaps uint8

const (
	// GapsShown covers each gap with an empty batch.
	GapsShown Gaps = iota
	// GapsSkipped keeps reading if a response would have only empty batches and the log has more.
	// A response that would still end in a gap ends in a control batch.
	GapsSkipped
	// GapsHidden is like GapsSkipped, but never sends an empty batch or a control record that the
	// reader could deliver. A gap is covered only in a response that has no records.
	GapsHidden
)

// ForKafka reports whether the reader is a Kafka client.
func (g Gaps) ForKafka() bool { return g != GapsShown }
