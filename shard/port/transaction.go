package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/aborted"
)

// TransactionView is what readers need from a partition's transaction state. Except for
// GapOffsets, it reflects only committed markers.
type TransactionView interface {
	// ReadLimit returns the first offset of the oldest run whose marker is not committed, or
	// math.MaxInt64 if there is none. A follower counts a batch that it has not applied as open.
	ReadLimit() core.Offset
	// GapStart returns where the offsets without committed records that end at stable begin, or
	// stable if there is no such gap.
	GapStart(stable core.Offset) core.Offset
	// GapOffsets returns a lower bound on the offsets in [from, to) that belong to aborted batches or
	// Kafka's markers.
	GapOffsets(from, to core.Offset) core.Offset
	// Aborted returns the most recent aborted ranges.
	Aborted() *aborted.Table
}

// StableOffset returns the offset below which every transaction is decided. Readers stop there,
// unless they have asked for uncommitted records.
func (p *Partition) StableOffset() core.Offset {
	high := p.HighWatermark()
	if p.Transactions == nil {
		return high
	}
	return min(high, max(p.Transactions.ReadLimit(), p.Replica.LogStartOffset()))
}

// Intent is a staged offset or a set of held jobs, as a partition's transaction state knows it.
type Intent struct {
	ID   core.IntentID
	Kind core.IntentKind
	// Number is the transaction's number within its epoch for a Kafka client's offset, and -1
	// otherwise.
	Number int32
}

// Intents is the part of a partition's transaction state that staged offsets and held jobs use.
// Their owner stores their contents, and Intents registers them with their coordinators and ends
// them.
type Intents interface {
	// Admit returns an error if the partition cannot take another n intents now.
	Admit(n int) *proto.Error
	// Open records an intent whose frame has just been appended or is being replayed.
	Open(Intent)
	// Join notifies w once the coordinator has registered an open intent, possibly before it returns.
	// It calls w.Failed if the intent has ended or ends first. The caller waits for the intent's
	// frame itself. The transactional ID is that of the request that w responds to.
	Join(id core.IntentID, transactionalID string, w CommitWaiter)
}

// IntentHolder is the part that stores staged offsets and held jobs.
type IntentHolder interface {
	// EndIntent is called when the marker for one of its intents is committed or replayed. The call
	// is in log order with the holder's own frames. The holder may have discarded the intent.
	EndIntent(id core.IntentID, commit bool)
}
