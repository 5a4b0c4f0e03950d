package mail

import "github.com/pulsemq/pulsemq/core"

// FetchSet lists the partitions of one shard that a RequestFetchSet reads or watches. It belongs to
// the shard from the request until the ResponseFetchSet.
type FetchSet struct {
	Parts []FetchPart
	// BatchBytes is the expected size of a batch. Once the shard has read records, it starts no read
	// that has less room than this.
	BatchBytes int
	// Holding is set if the response already has records, whose memory is released only when it is sent.
	Holding bool
}

// FetchPart is one partition of a FetchSet.
//
// Unless the part fails, the shard watches the partition from Next on, and this replaces the
// connection's earlier watch on it. A watch sends a ResponseWatch whenever more bytes are available,
// and ends when it has reported ReadyBytes. It also reports ReadyBytes if the shard can't count the
// bytes or can no longer serve the partition, so that the reactor reads it.
type FetchPart struct {
	ID          uint64 // of the part's ResponseError
	WatchID     uint64 // of its ResponseWatch; if 0, the shard sets Available but starts no watch
	Partition   core.PartitionID
	Offset      core.Offset
	LeaderEpoch core.LeaderEpoch
	ReadyBytes  uint32 // at least 1
	// BytesMax limits the read, and 0 only watches the partition. The shard may lower it, and sets
	// it to 0 if it is out of memory.
	BytesMax uint32

	// The shard sets the remaining fields.
	Available              uint32 // bytes from Next on, at most ReadyBytes
	Outcome                FetchOutcome
	Next                   core.Offset
	HighWatermark, Blocked core.Offset // as in Response
	LogStartOffset         core.Offset
	Batches                *Batches // nil if there are none; also linked from Response.Batches
}

// FetchOutcome says what a shard did with a FetchPart.
type FetchOutcome uint8

const (
	// FetchFailed means that the part gets its own ResponseError, before or after the
	// ResponseFetchSet.
	FetchFailed FetchOutcome = iota
	// FetchWatched means that the part was not read, because its BytesMax is 0 or there was no room.
	FetchWatched
	// FetchRead means that the part was read, even if it had no records.
	FetchRead
)
