package mail

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Address is a shard of the cluster.
type Address struct {
	Node  core.NodeID
	Shard core.ShardID
}

// MessageKind says what one shard tells another. Numbers are on the wire between nodes and are
// never reused; replication has its own from 0x10 on.
type MessageKind uint16

const (
	// MessageAnswer answers each of the others. Code says why nothing came of the question.
	MessageAnswer MessageKind = 1
	// MessageFindOffsets asks a shard what Group has committed to its partitions: Time is that of
	// the latest commit, Owner the highest owner epoch. In a cluster this and the next are answered
	// only for all partitions that the shard led by the metadata of Epoch.
	// Records counts the partitions that need its progress if it is a queue group.
	MessageFindOffsets MessageKind = 2
	// MessageDeleteOffsets asks a shard to delete, durably, what Group has committed to its
	// partitions, except where its owner epoch is above Owner.
	MessageDeleteOffsets MessageKind = 3
	// MessageFindGroup asks the partition that keeps Group whether there is one: if not, the
	// answer has UNKNOWN_GROUP.
	MessageFindGroup MessageKind = 4
	// MessageAppendDeadLetters asks a partition of a dead-letter topic to store Batch. Records is
	// how many of its records, from the first on, lie there durably. Scheduled messages that are
	// due come to their topic in the same way.
	MessageAppendDeadLetters MessageKind = 5
	// MessageAwaitMetadata asks a node to answer when its clients see the metadata of Epoch.
	MessageAwaitMetadata MessageKind = 6
	// MessageConsensus has in Body what one member of the metadata group tells another. It is no
	// question.
	MessageConsensus MessageKind = 7
	// MessageNodeStart asks a member to propose the command in Body, with which the sending node
	// says who it is. It is no question: the metadata tell when it has happened.
	MessageNodeStart MessageKind = 8
	// MessageReplicaReport has in Body what a shard tells the controller of its replicas, and
	// MessageReplicaOrder what it is told: lists of controller.Note. They are no questions.
	MessageReplicaReport MessageKind = 9
	MessageReplicaOrder  MessageKind = 10
)

// What is asked for clients of Kafka. Package shard/group has the layouts of the bodies.
const (
	// MessageShareGroup asks the partition that keeps Group what a ShareGroup does.
	MessageShareGroup MessageKind = 12
	// MessageSetOffset asks a partition to store the offset in Body for Group, durably, unless an
	// epoch above Owner owns it.
	MessageSetOffset MessageKind = 13
	// MessageGetOffset asks a partition for the offset of Group; the answer has it in Body.
	MessageGetOffset MessageKind = 14
	// MessageListOffsets asks a shard in which partitions Group has an offset; the answer has their
	// ids in Body, each u64.
	MessageListOffsets MessageKind = 15
	// MessageListLagging asks a shard which voters of the partitions that it leads are not in sync;
	// the answer has them in Body, each partition u64 | node u32.
	MessageListLagging MessageKind = 0x50
)

// MessageScrubReplica asks a node to scrub its replica of the partition whose ID is in Body, as a
// u64. It is answered when the scrub has finished. It needs core.LevelSafeguards.
const MessageScrubReplica MessageKind = 0x51

// MessageToken tells the other nodes the sender's newest durable core.StartToken, which is in Body.
// It is no question, and it needs core.LevelSafeguards.
const MessageToken MessageKind = 0x5a

// MessageWrote tells the shard of the metadata that another shard of its node has written to a log.
const MessageWrote MessageKind = 0x8180

// What holds a queue group to its limits.
const (
	// MessageQueueReport asks the partition that keeps Group for permits, with a limit.Report in
	// Body. The answer has them in Records, and a proto.QueueHold in Owner.
	MessageQueueReport MessageKind = 0x40
	// MessageQueuePermits tells a partition that permits wait for its next report about Group. It
	// is no question.
	MessageQueuePermits MessageKind = 0x41
)

// What follows from a change of the metadata stays inside of a node: every node applies the
// metadata for itself. Epoch is that of the change, Topic the topic after it.
const (
	// MessageCreatePartition asks a shard to create partition Number of Topic.
	MessageCreatePartition MessageKind = 0x8000 + iota
	// MessageConfigurePartition hands it a changed configuration.
	MessageConfigurePartition
	// MessageDeletePartition asks it to delete the partition.
	MessageDeletePartition
	// MessageAssignPartition stands for the first two in a cluster, and says with Base and Target
	// who leads and keeps the partition.
	MessageAssignPartition
)

// What the connections with other nodes tell the shard of the metadata.
const (
	// MessageFound says that no seed belongs to a cluster, and that this node is to found one.
	// Body has the ids of the other seeds, u32 each.
	MessageFound MessageKind = 0x8100 + iota
	// MessageJoin says that a seed belongs to a cluster.
	MessageJoin
	// MessageHeard says that node From.Node lives; Body has the nodes that it hears, each u32.
	MessageHeard
	// MessageRefused says that another node does not talk to this one; Body says why.
	MessageRefused
	// MessageEnded says that the process of node From.Node has ended: its connections are closed,
	// and nobody listens at its address. It is said once for each end.
	MessageEnded
	// MessageExpelled says that the cluster's metadata rules this data directory out, even if the
	// node is already running. Body says why.
	MessageExpelled
)

// Message is what one shard tells another: a question or its answer. Questions are sent again until
// they are answered, so that each may come twice, late, or after one that was sent behind it. It is
// copied by value into the ring; fields that a kind does not name are zero.
type Message struct {
	Kind     MessageKind
	From, To Address
	// Question is the number that the asking shard has given to the question.
	Question uint64
	// Partition is whom a question is for; 0 is the shard itself.
	Partition core.PartitionID

	Epoch        uint64
	Number       core.PartitionNumber
	Topic        *core.Topic
	Base, Target []core.NodeID

	Group string
	Owner int64 // epoch; -1 none
	Time  int64 // wall clock, milliseconds; 0 none

	// Batch has the broker's own producer, so that a repetition is known for one. Nobody writes to
	// it: who has asked keeps it until there is an answer.
	Batch   proto.Batch
	Records uint32

	Code proto.Code

	// Body is what MessageConsensus and MessageNodeStart carry, and of any message to or from
	// another node what AppendBody makes of it.
	Body []byte
}
