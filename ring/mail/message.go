package mail

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Address identifies a shard in the cluster.
type Address struct {
	Node  core.NodeID
	Shard core.ShardID
}

// MessageKind is the type of a message between shards. The values are sent between nodes and must
// never be reused. Replication has its own values, starting at 0x10.
type MessageKind uint16

const (
	// MessageResponse is the response to any request. Code has the reason if the request failed.
	MessageResponse MessageKind = 1
	// MessageFindOffsets asks a shard about Group's commits to its partitions. In the response,
	// Time is the time of the latest commit, and OwnerEpoch the highest owner epoch. For a queue group,
	// Records counts the partitions that need its progress. In a cluster, a shard responds to this
	// message and to MessageDeleteOffsets only if it can cover all partitions that it led in the
	// metadata of Epoch.
	MessageFindOffsets MessageKind = 2
	// MessageDeleteOffsets asks a shard to durably delete Group's commits to its partitions, except
	// where the owner epoch is higher than OwnerEpoch.
	MessageDeleteOffsets MessageKind = 3
	// MessageFindGroup asks Group's coordinator whether the group exists. If it doesn't, the
	// response has UNKNOWN_GROUP.
	MessageFindGroup MessageKind = 4
	// MessageAppendInternal asks a partition to store a Batch of dead-lettered or scheduled
	// messages. In the response, Records is the number of leading records that are durable. An archive
	// also returns the offset after the batch in NextOffset, unless the batch is a duplicate. After an error,
	// ErrorLimit has the error's limit.
	MessageAppendInternal MessageKind = 5
	// MessageAwaitMetadata asks a node to respond once its clients see the metadata of Epoch.
	MessageAwaitMetadata MessageKind = 6
	// MessageConsensus carries a message between members of the metadata group in Body. It has no
	// response.
	MessageConsensus MessageKind = 7
	// MessageNodeStart asks a member to propose the command in Body, which registers the sending
	// node. It has no response: the sender sees the result in the metadata.
	MessageNodeStart MessageKind = 8
	// MessageReplicaReport carries a shard's report on its replicas to the controller, and
	// MessageReplicaCommand the controller's commands. Body is a list of controller.Report. Neither
	// has a response.
	MessageReplicaReport  MessageKind = 9
	MessageReplicaCommand MessageKind = 10
)

// Requests on behalf of Kafka clients. Package shard/group defines the layouts of their bodies.
const (
	// MessageShareGroup sends a ShareGroup request to Group's coordinator.
	MessageShareGroup MessageKind = 12
	// MessageSetOffset asks a partition to durably store the offset in Body for Group, unless its
	// owner epoch is higher than OwnerEpoch.
	MessageSetOffset MessageKind = 13
	// MessageGetOffset asks a partition for the offset of Group; the response has it in Body.
	MessageGetOffset MessageKind = 14
	// MessageListOffsets asks a shard in which partitions Group has an offset; the response has their
	// ids in Body, each u64.
	MessageListOffsets MessageKind = 15
	// MessageListLagging asks a shard which voters of the partitions that it leads are not in sync;
	// the response has them in Body, each partition u64 | node u32.
	MessageListLagging MessageKind = 0x50
)

// MessageScrubReplica asks a node to scrub its replica of the partition whose ID is in Body, as a
// u64. It is answered when the scrub has finished.
const MessageScrubReplica MessageKind = 0x51

// MessageToken sends the sender's newest durable core.StartToken to the other nodes in Body. It has
// no response.
const MessageToken MessageKind = 0x5a

// MessageMemory tells the other nodes about the sender's memory for state. Body has the free bytes as an i64, and
// the size of the largest request that was recently rejected as an i64. It has no response.
const MessageMemory MessageKind = 0x5b

// MessageRelay wraps a message that goes through a third node. Shards never see it, and package netio/peer defines
// its body.
const MessageRelay MessageKind = 0x5c

// MessageWrote tells the metadata shard that another shard on its node has written to a log.
const MessageWrote MessageKind = 0x8180

// Messages that enforce a queue group's limits.
const (
	// MessageQueueReport asks Group's coordinator for permits, with a limit.Report in Body. The
	// response has the permits in Records, and a QueueHold.
	MessageQueueReport MessageKind = 0x40
	// MessageQueuePermits notifies a partition that its next report for Group will get permits. It
	// has no response.
	MessageQueuePermits MessageKind = 0x41
)

// MessageStartQueue asks a partition that was added to a topic to start the queue group Group at its
// first record, under OwnerEpoch.
const MessageStartQueue MessageKind = 0x42

// MessageFindSubscriber asks Group's coordinator whether a member subscribes to the topic whose name is Body.
// The response's Records is one of the values below.
const MessageFindSubscriber MessageKind = 0x4c

// The responses to MessageFindSubscriber.
const (
	SubscriberUnknown = iota // it is not a consumer group with members whose subscriptions are known
	SubscriberFound
	SubscriberNone
)

// MessageOffsetReset tells Group's coordinator that a native client is about to seek or take over under OwnerEpoch.
// Body is a progress.Reset. The response follows once the coordinator has stored that.
const MessageOffsetReset MessageKind = 0x4d

// MessageTakeover is a MessageFindGroup which also reports that a native client has taken over a partition, or commits there.
const MessageTakeover MessageKind = 0x4e

// MessageListGroups asks a partition which groups of one coordinator have state in it. Package shard/progress defines
// the bodies.
const MessageListGroups MessageKind = 0x4f

// MessageListWorkers asks Group's coordinator which members are assigned a partition. workers.go defines the bodies.
// The response's Records is the number of the group's other members.
const MessageListWorkers MessageKind = 0x4a

// MessageIsolate asks Group's coordinator to let RequestingPartition run last attempts alone.
// Records is 1 in the response if it may. With a byte in Body, the partition gives its turn up instead.
const MessageIsolate MessageKind = 0x43

// Messages for the archive of a partition's dead jobs.
const (
	// MessageReadArchive asks a partition of a core.ArchiveTopic for its batches from the offset in Body, a
	// u64. The response has them in Body, and the offset after them in NextOffset.
	MessageReadArchive MessageKind = 0x44
	// MessageTrimArchive asks such a partition to delete its records below the offset in Body. The
	// response has the end of the log in NextOffset, and the remaining bytes in Time. Its Body is a u64 with the
	// deleted bytes that stay on disk.
	MessageTrimArchive MessageKind = 0x45
	// MessageCreateArchive asks this node's metadata shard to create or grow the archive of Topic.
	MessageCreateArchive MessageKind = 0x8182
	// MessageRequeue is a MessageAppendInternal with requeued jobs, which a partition sends to itself. It
	// stores no records unless ExpectedLogEnd is -1 or the end of the log.
	MessageRequeue MessageKind = 0x8183
)

// MessageFlushArchive asks a partition of a core.ArchiveTopic for a restore point with its records below the
// offset in Body, a u64. The response is OVERLOADED until there is one.
const MessageFlushArchive MessageKind = 0x46

// MessageCheckFilter asks a shard whether its partitions have room for the filter in Body in Group's history of
// filters. If not, the response is INVALID_CONFIG with a text in Body.
const MessageCheckFilter MessageKind = 0x47

// Messages from a partition's former leader to its current one. Package shard/queue/handover defines their bodies.
const (
	// MessageHandover has a part of the queue state that the former leader kept only in memory.
	MessageHandover MessageKind = 0x48
	// MessageSettle has the outcomes of jobs that the former leader leased. The response follows once they are
	// durable, and is LEASE_LOST unless all took effect.
	MessageSettle MessageKind = 0x49
)

// Messages that result from a metadata change. They never leave the node, because every node
// applies the metadata itself. Epoch is the epoch of the change, and Topic is the topic after it.
const (
	// MessageCreatePartition asks a shard to create partition Number of Topic.
	MessageCreatePartition MessageKind = 0x8000 + iota
	// MessageConfigurePartition gives a shard the partition's new configuration.
	MessageConfigurePartition
	// MessageDeletePartition asks a shard to delete the partition.
	MessageDeletePartition
	// MessageAssignPartition replaces the first two messages in a cluster. Base and Target specify
	// the partition's leader and replicas.
	MessageAssignPartition
)

// Notifications from the inter-node connections to the metadata shard.
const (
	// MessageBootstrap reports that no seed belongs to a cluster, and that this node must bootstrap
	// one. Body has the IDs of the other seeds, each a u32.
	MessageBootstrap MessageKind = 0x8100 + iota
	// MessageJoin reports that a seed belongs to a cluster.
	MessageJoin
	// MessageAlive reports that From.Node is alive. Body lists the nodes that it hears from, each a
	// u32.
	MessageAlive
	// MessageRejected reports that another node has rejected this one. Body has the reason.
	MessageRejected
	// MessageNodeExited reports that the process of From.Node has exited: its connections are
	// closed, and nothing is listening at its address. It is sent once per exit.
	MessageNodeExited
	// MessageExpelled reports that the cluster's metadata rejects this data directory, even if the
	// node is already running. Body has the reason.
	MessageExpelled
	// MessageRetired is like MessageExpelled for a node that was decommissioned or replaced.
	MessageRetired
)

// Message is a request, response or notification between shards. Requests are
// retried until they get a response, so they may be duplicated, delayed or reordered. A Message is
// copied into the ring by value. Fields that its kind does not use are zero.
type Message struct {
	Kind     MessageKind
	From, To Address
	// RequestID is the request ID that the requesting shard assigned.
	RequestID uint64
	// Partition is the partition that a request is for, or 0 for the shard itself.
	Partition core.PartitionID

	Epoch        uint64
	Number       core.PartitionNumber
	Topic        *core.Topic
	Base, Target []core.NodeID

	Group string
	// operand is read and written through the accessors in message_operand.go.
	operand int64
	Time    int64 // wall clock, milliseconds; 0 none

	// Batch uses an internal producer ID, so that retries are recognized as duplicates. It is
	// read-only, and the sender keeps it until the response arrives.
	Batch   proto.Batch
	Records uint32

	Code proto.Code
	// MapVersion is ShardMap.ResponseVersion at the time when a shard looked at all of its partitions to respond. It is 0
	// in all other messages.
	MapVersion uint64

	// Body is the payload of MessageConsensus and MessageNodeStart. For any message to or from
	// another node, it is the encoding from AppendBody.
	Body []byte

	// Parcel is a moving partition, or a list of partitions' work. It never leaves the node.
	Parcel any
}
