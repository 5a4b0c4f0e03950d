package schedule

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// What users meet. All of it is per topic.
const (
	aheadMax        = 366 * 24 * time.Hour
	messageBytesMax = 1 << 20 // each run has a block in memory, and a block at least one message
	waitingBytesMax = 24 << 30
	cancelBytesMax  = 4 << 20

	schedulesMax         = 1_000
	scheduleNameBytesMax = 128
	scheduleBytesMax     = 64 << 10
	schedulesBytesMax    = 512 << 10
	// missedAfter is how late a recurring message has missed its time: more than a failover takes.
	missedAfter = 10 * time.Second

	pageMessagesMax = 1_000
	pageBytesMax    = 256 << 10
	requestsMax     = 1_024 // of each kind, that wait
)

// The shape of the tree follows from Options.ScheduleBytes, the size of a memtable.
const (
	blocksPerMemtable = 32
	// memtablesPerShard is how many full ones a shard holds before small ones are flushed too.
	memtablesPerShard = 8
	// replayMemtables is how much of the log a start reads at most, in memtables.
	replayMemtables = 8
	// mergeWidth runs of about one size become one.
	mergeWidth = 32
	// runsMax is where producers wait for merges.
	runsMax = 4 * mergeWidth
)

// Pace.
const (
	stepMessagesMax     = 4_096 // that one part looks at in a turn
	stepBytesMax        = 256 << 10
	uncommittedBytesMax = 1 << 20 // of blocks; a release waits behind them
	retryWait           = int64(10 * time.Millisecond)
	// lookAgain bounds every wait: the wall clock may be set meanwhile.
	lookAgain = int64(time.Second)
)

// The table has to fit a state file: 40 bytes for a block of 128 KiB, and 200 for a producer.
const _ = uint(core.StateOwnerBytesMax - 40*(waitingBytesMax>>17) - cancelBytesMax -
	schedulesBytesMax - 200*core.ProducersPerPartitionMax - 1<<20)
