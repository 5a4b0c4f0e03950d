package schedule

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// User-visible limits. All are per topic.
const (
	delayMax        = 366 * 24 * time.Hour
	waitingBytesMax = 24 << 30
	cancelBytesMax  = 4 << 20

	messageBytesMax = core.BatchBytesMax
	// A message above sharedBytesMax gets a block, a batch and a page to itself. A smaller one leaves room
	// for the messages that share them with it.
	sharedBytesMax = messageBytesMax - 1<<20
	// blockBytesMax allows for the position that a block stores with the largest message.
	blockBytesMax = messageBytesMax + 64
	// A message above largeMessageBytes needs room in the shard's ledger.
	largeMessageBytes = 1 << 20

	schedulesMax         = 1_000
	scheduleNameBytesMax = 128
	scheduleBytesMax     = 64 << 10
	schedulesBytesMax    = 512 << 10
	// missedAfter is how late a recurring message must be to count as missed. It is longer than a
	// failover.
	missedAfter = 10 * time.Second

	pageMessagesMax = 1_000
	pageBytesMax    = 256 << 10
	requestsMax     = 1_024 // pending requests of each kind
)

// The shape of the log-structured merge tree follows from Options.ScheduleBytes, the size of a
// memtable.
const (
	blocksPerMemtable = 32
	// memtablesPerShard is how many full memtables a shard holds before small ones are flushed too.
	memtablesPerShard = 8
	// replayMemtables bounds how much of the log recovery reads, in memtable sizes.
	replayMemtables = 8
	// mergeWidth is how many runs of similar size are merged into one.
	mergeWidth = 32
	// runsMax is the run count at which producers must wait for merges.
	runsMax = 4 * mergeWidth
)

// Pacing limits.
const (
	stepMessagesMax      = 4_096 // messages that one component handles per turn
	messagesPerTimeCheck = 256
	stepBytesMax         = 256 << 10
	largeBufferBytes     = 2 * stepBytesMax // a scratch buffer above this is not kept for the next step
	uncommittedBytesMax  = 1 << 20          // of blocks; a release has to wait for their commit
	retryWait            = int64(10 * time.Millisecond)
	// recheckInterval bounds every wait, because the wall clock may be changed in the meantime.
	recheckInterval = int64(time.Second)
)

// This is a compile-time check that the table fits in a state file. The table takes 40 bytes for
// each 128 KiB block and for each entry of the outbox, and each producer takes 200 bytes.
const _ = uint(core.StateOwnerBytesMax - 40*(waitingBytesMax>>17) - cancelBytesMax -
	40*(entriesPerPartition*core.PartitionsPerTopicMax+outboxExtra+stageBatchesMax+indexEntriesMax) -
	schedulesBytesMax - 200*core.ProducersPerPartitionMax - 1<<20)
