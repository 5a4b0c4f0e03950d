package core

// The broker's compiled-in limits, with their units and reasons. They bound the settings in
// config.go. The constraints at the end of this file fail to compile if they are violated.
const (
	// SlabBytesMin and SlabClassBytesMax are the smallest and largest size class of slabs.
	// 4 KiB is the disk's unit; 2 MiB is a huge page.
	SlabBytesMin      = 4 << 10
	SlabClassBytesMax = 2 << 20

	// SlabBytesMax is the largest slab. Slabs above the size classes consist of whole huge pages.
	SlabBytesMax = 18 << 20

	// BatchRoomBytes is the space that a reactor leaves before a batch in a slab. The write mark
	// and frame header go there, so a large batch can be written directly from the slab.
	BatchRoomBytes = 128

	// BatchBytesMax is the largest configurable record batch. It fits in a slab together with
	// BatchRoomBytes and padding to the disk block size.
	BatchBytesMax = 16 << 20

	// FrameBytesMax bounds a wire frame: a batch with the fields before it.
	FrameBytesMax = BatchBytesMax + 4<<10

	// RequestBytesMax limits the payload of a request without a batch, which is buffered on the
	// heap. A connection's in-flight limit cannot be configured below it.
	RequestBytesMax = 1988 << 10

	// HandshakeFrameBytesMax bounds a frame before HELLO has been answered.
	HandshakeFrameBytesMax = 4 << 10

	// ResponseChunkBytesMax limits the batches in one response, unless a single batch is larger.
	ResponseChunkBytesMax = 1 << 20

	// ResponseSlicesMax bounds the slices of one socket write; gnet closes the
	// connection above 1024.
	ResponseSlicesMax = 256

	// DirectWriteBytesMin is the batch size from which a batch is a frame of its own
	// and may go straight to its segment.
	DirectWriteBytesMin = 64 << 10

	// CombineBytesMin is the size from which combining two checksums is cheaper than checksumming
	// bytes that were just copied and are still in the CPU cache. For smaller batches, the checksum
	// of the records is not passed on.
	CombineBytesMin = 4 << 10

	// JournalGroupBytesMax bounds one journal write with its header.
	JournalGroupBytesMax = 1 << 20

	// GatherFrameBytesMax bounds the frame that gathers the small batches of one
	// partition and turn.
	GatherFrameBytesMax = 256 << 10

	// SegmentExtentBytes is how much a segment file grows at a time.
	SegmentExtentBytes = 16 << 20

	// SegmentExtentIdleBytes is the size of a segment's first extent, which idle partitions never
	// outgrow.
	SegmentExtentIdleBytes = 1 << 20

	// IndexIntervalBytes is the most bytes of frames between two entries of a sparse index.
	IndexIntervalBytes = 64 << 10

	// ProducersPerPartitionMax bounds the idempotent producers remembered per partition.
	ProducersPerPartitionMax = 10_000

	// DeadLetterProducerMin is the first producer ID that the broker uses internally to write
	// dead-lettered records. Client IDs are assigned sequentially from 0.
	DeadLetterProducerMin ProducerID = 1 << 62

	// ProducerBatchesRemembered is how many batches per producer and partition can be
	// recognized as duplicates; HELLO announces it as the producer's in-flight limit.
	ProducerBatchesRemembered = 5

	// PartitionsPerTopicMax limits the partitions of a topic.
	PartitionsPerTopicMax = 10_000

	// SubscriptionsPerConnectionMax limits a connection's subscriptions. Each consumer or worker has one.
	SubscriptionsPerConnectionMax = 4096

	// PartitionsPerNodeMax limits the partitions on a node.
	PartitionsPerNodeMax = 200_000

	// ReplicasMax limits the replicas of a partition. More would add writes for no benefit.
	ReplicasMax = 7

	// TopicNameBytesMax bounds a topic's name.
	TopicNameBytesMax = 249

	// GroupNameBytesMax bounds the name of a consumer group, and of a static member.
	GroupNameBytesMax = 255

	// MemberIDBytesMax bounds the id that a member chooses.
	MemberIDBytesMax = 64

	// GroupMembersMax limits the members of a group, and GroupPartitionsMax its partitions.
	// GroupRecordBytesMax limits its stored record, which must fit in one frame of the smallest
	// journal.
	GroupMembersMax     = 1_000
	GroupPartitionsMax  = 10_000
	GroupRecordBytesMax = 480 << 10

	// GroupAssignmentsMax limits the member-partition assignments in a queue group. For example,
	// 1,000 members can all share 32 partitions. Beyond that, each partition gets fewer members.
	GroupAssignmentsMax = 1 << 15

	// GroupsPerCoordinatorMax limits the groups in one partition of GroupsTopic. GroupsBytesMax
	// limits the total size of their records, which must fit in a state file.
	GroupsPerCoordinatorMax = 50_000
	GroupsBytesMax          = 12 << 20

	// GroupTopicsMax limits the topics that a member subscribes to.
	GroupTopicsMax = GroupPartitionsMax

	// GroupPatternBytesMax limits the length of a member's subscription pattern.
	GroupPatternBytesMax = 255
	// KafkaPatternBytesMax is the limit for Kafka clients, which join all their patterns into one.
	KafkaPatternBytesMax = 1024

	// OffsetMetadataBytesMax limits the metadata of an offset commit.
	OffsetMetadataBytesMax = 1024
	// KafkaMetadataBytesMax is the limit for Kafka clients. It matches Kafka's own.
	KafkaMetadataBytesMax = 4096

	// SettleRangesMax limits the ranges in one SETTLE, and SettleReasonBytesMax each range's
	// reason.
	SettleRangesMax      = 1024
	SettleReasonBytesMax = 1024

	// StateFrameBytesMax limits the size of the group cursors in a partition's state file.
	StateFrameBytesMax = 8 << 20

	// QueuesPerPartitionMax limits the queue groups of a partition, because each append visits all of them.
	QueuesPerPartitionMax = 1_000

	// QueueBytesMax limits the size of the queue group windows in a partition's state file.
	// QueueTextBytesMax is the part of it for the failure reasons that workers gave for dead
	// records.
	QueueBytesMax     = 5 << 20
	QueueTextBytesMax = 1 << 20

	// ProgressBytesMax limits the cursors and windows together. The windows may
	// exceed QueueBytesMax by the space that the cursors don't use.
	ProgressBytesMax = StateFrameBytesMax + QueueBytesMax

	// QueuePositionsMax limits how many positions of skipped dead records a partition keeps for its
	// queue groups. QueuePositionsBytesMax is their share of QueueBytesMax.
	QueuePositionsMax      = 10_000
	QueuePositionsBytesMax = 24 * QueuePositionsMax

	// IDsPerPartitionMax limits the message IDs that a partition remembers. Each uses 18 to 24
	// bytes of the remaining space in the state file.
	IDsPerPartitionMax = 500_000

	// StateOwnerBytesMax bounds what a partition's owner keeps in a state file:
	// producers, the offsets and windows of groups, or the groups themselves.
	StateOwnerBytesMax = 16 << 20

	// ShardsMax and ReactorsMax bound a node's threads.
	ShardsMax   = 64
	ReactorsMax = 64

	// ProducerIDBlock is how many producer ids are reserved by one metadata command.
	ProducerIDBlock = 1_000
)

// Constraints between limits. Converting a negative constant to uint fails to compile.
const (
	_ = uint(SlabBytesMax - BatchRoomBytes - BatchBytesMax - DiskAlignment)
	_ = uint(JournalGroupBytesMax - GatherFrameBytesMax - DiskAlignment)
	_ = uint(GatherFrameBytesMax - DirectWriteBytesMin)
	_ = uint(1024 - ResponseSlicesMax)
	_ = uint(StateOwnerBytesMax - GroupsBytesMax - 4*GroupRecordBytesMax)
	_ = uint(GroupAssignmentsMax - GroupPartitionsMax)
	_ = uint(StateOwnerBytesMax - StateFrameBytesMax - QueueBytesMax - 200*ProducersPerPartitionMax)
	_ = uint(QueueBytesMax - QueueTextBytesMax - QueuePositionsBytesMax - 2*16*QueueWindowMax)
	_ = uint(SegmentExtentBytes - SegmentExtentIdleBytes)
)

// DecompressedBytesMax limits the decompressed size of a batch, to reject decompression bombs.
const DecompressedBytesMax = 64 << 20
