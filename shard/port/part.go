package port

import (
	"encoding/binary"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

// Part is state that a partition derives from its log. The table in shard/parts.go lists all parts.
//
// A leader has two instances of a part. The committed instance gets only Restore, Replay and
// AppendState. The serving instance gets Restore with the committed state, then Start, and finally
// Stop. It appends frames and updates itself, and it is dropped if the log loses any of them.
//
// Partitions are recovered concurrently, so a part must not modify shard-wide state before Start.
// A part may also implement the optional interfaces in this file.
type Part interface {
	// Replay applies a committed frame. The excerpt is the frame's payload, except for a data
	// frame (see NextBatchExcerpt). It is valid only during the call.
	Replay(h *format.FrameHeader, excerpt []byte) error
	// AppendState appends the state to b. A part without state appends nothing.
	AppendState(b []byte) []byte
	// Restore loads the output of AppendState into a new part.
	Restore(state []byte) error
	// Start is called when the partition begins to serve, or when a serving partition first uses
	// the part.
	Start()
	// Stop fails the requests that are not in the commit queue, and stops all timers. It is called
	// at shutdown, and again with Partition.Retired set if the partition is retired.
	Stop(why *proto.Error)
}

// Receiver is a part that handles requests, and responds to each of them.
type Receiver interface {
	// Receive takes a copy, because otherwise every request would escape to the heap.
	Receive(r mail.Request)
}

// MessageReceiver is a part that handles the RPCs of other shards. They may be duplicated or late.
type MessageReceiver interface {
	Message(r *mail.Message)
}

// BatchGate is a part that may reject a batch before it is appended. A later gate or the store may
// still reject a batch that it has admitted.
type BatchGate interface {
	AdmitBatch(batch proto.Batch, b *Batch) *proto.Error
}

// BatchWatcher is a part whose state depends on produced batches. The committed instance learns of
// the same batches by replaying data frames.
type BatchWatcher interface {
	// BatchAppended is called on the serving instance, before the batch is committed.
	BatchAppended(b *Batch)
}

// LogWatcher is a part that reacts when the log's start, end or commit point has moved.
type LogWatcher interface {
	LogAdvanced()
}

// Drainer is a part with work that a change of leader would interrupt. It starts no such work while
// Partition.Draining is set. The part gets a call to LogAdvanced when that changes.
type Drainer interface {
	LogWatcher
	// Drained reports whether that work has finished.
	Drained() bool
}

// Mobile is a part that sometimes has work which can't continue on another shard.
type Mobile interface {
	// CanMove reports whether it has no such work now.
	CanMove() bool
}

// Portable is a part whose state is too large to copy during a move to another shard.
type Portable interface {
	// Pack takes the state out of a stopped instance of a drained partition. It returns a function that the new shard
	// calls instead of Restore. For a serving instance, it may return nil, and is then copied from the committed one.
	Pack(serving bool) (unpack func(into Part))
}

// ConfigWatcher is a part that reacts to a change of the topic's configuration.
type ConfigWatcher interface {
	Configured()
}

// Inheritor is a part that keeps its in-memory state when a single broker rebuilds a partition
// after a lost write. That state still matters because, unlike after a restart, the clients are
// still connected.
type Inheritor interface {
	// Inherit is called before Start with the stopped instance that this one replaces.
	Inherit(previous Part)
}

// Copier is a part with state that AppendState leaves out.
type Copier interface {
	// CopyFrom is called after Restore with the committed instance that this one is a copy of.
	CopyFrom(committed Part)
}

// Cloner is a part whose state is too large to copy with AppendState and Restore during a failover.
type Cloner interface {
	// CloneFrom is called instead of Restore with the committed instance that this one is a copy of.
	CloneFrom(committed Part)
}

// Freezer is a part whose state can be too large to encode in a turn.
type Freezer interface {
	// StateMemory returns the approximate memory of the state.
	StateMemory() int
	// Freeze returns a function that appends what AppendState would append now. A worker calls that
	// function while the part continues to change. Only a committed instance is frozen.
	Freeze() func(b []byte) []byte
}

// RetentionHolder is a part that still needs some records, however old they are. Retention
// asks the committed instance, and keeps everything from the lowest offset that any part returns.
type RetentionHolder interface {
	// RetentionHold returns the first offset that retention by age must keep, or segment.NoHold.
	RetentionHold() core.Offset
}

// MemoryUser is a part whose memory counts toward the shard's Ledger. Its serving instance also asks the
// ledger before it accepts a request that makes it grow.
type MemoryUser interface {
	// CountMemory adds the memory that the part needs on a leader, for both of its instances. A follower is
	// charged the same, because it must be able to take over. CountMemory is called about once a second
	// and must be quick. It may first drop data that has expired.
	CountMemory(to *ledger.Usage)
}

// Evicter is a part with state that it can safely do without. Each instance evicts on its own, and nothing
// is logged, so no replica may rely on another to have that state.
type Evicter interface {
	// EvictMemory drops the state of a kind that has been unused for at least idle, if that is long enough to be
	// safe. It returns the memory that this frees, as CountMemory would count it.
	EvictMemory(kind ledger.StateKind, idle time.Duration) (bytes int)
}

// GapWatcher is a part that must know when log entries are missing, because of compaction or
// corruption. Only the committed instance is called.
type GapWatcher interface {
	// ReplayGap is called before a frame is replayed if the entries before it are missing.
	ReplayGap(h *format.FrameHeader)
	// Recovered is called after recovery. tailLost is set if the log's last entries were corrupt, so
	// that no frame follows their gap. It reports whether the state is known to be incomplete.
	Recovered(tailLost bool) (incomplete bool)
}

// PointEditor is a part whose committed state cannot go into a restore point as it is.
type PointEditor interface {
	// EditPoint is called on an empty instance, and takes from the committed one what a restore point
	// up to an offset keeps. It may also change the parts that are registered as editable, because
	// its partition has copies of them.
	EditPoint(committed Part, end core.Offset)
}

// EraCounter is a part with counters that other partitions remember, such as epochs and sequence
// numbers. A partition's era is a number that rises when its log may have lost committed entries,
// for example after a restore from an old copy.
type EraCounter interface {
	// Restored is called when the log may have lost committed frames. It moves the counters to the
	// new era.
	Restored(era int64)
}

// NextBatchExcerpt splits the first batch off a data frame's excerpt. The excerpt lists the batches
// that have a producer ID, have attributes or are empty:
//
//	batch header | only with attributes: length u32 | message IDs (see package dedup)
func NextBatchExcerpt(excerpt []byte) (header proto.Batch, ids, rest []byte) {
	header, rest = excerpt[:proto.BatchHeaderBytes], excerpt[proto.BatchHeaderBytes:]
	if !header.HasAttributes() {
		return header, nil, rest
	}
	end := 4 + binary.BigEndian.Uint32(rest)
	return header, rest[4:end], rest[end:]
}
