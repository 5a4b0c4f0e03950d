package intent

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

// These estimate the heap of both of a leader's instances.
const (
	stateMemoryBytes  = 2400
	intentMemoryBytes = 760
	slotMemoryBytes   = 240 // an intent's entries in the maps, which keep their size after it ends
	// registrationMemoryBytes is what an intent takes in its coordinator, which cannot reject it anymore.
	registrationMemoryBytes = 340
)

const (
	// slotsKept is the size up to which empty maps are reused.
	slotsKept = 8
	// abortedRangesKept is how many aborted ranges survive an eviction. Readers find the others in the
	// segments' indexes.
	abortedRangesKept = 16
)

// reserve returns an error if there is no memory for a new intent.
func (s *State) reserve() *proto.Error {
	const bytes = intentMemoryBytes + slotMemoryBytes + registrationMemoryBytes
	return s.ReserveState(ledger.Transactions, bytes, ledger.NewState.Holding(len(s.byID)*bytes))
}

// CountMemory implements port.MemoryUser.
func (s *State) CountMemory(to *ledger.Usage) {
	if len(s.byID) == 0 && s.slots > slotsKept {
		s.byID, s.byProducer = map[core.IntentID]*intent{}, map[core.Producer]*intent{}
		s.runCounts, s.slots = map[core.ProducerID]int{}, 0
	}
	to[ledger.Partitions] += stateMemoryBytes + 2*cap(s.gaps)*storedGapBytes
	to[ledger.Transactions] += len(s.byID)*intentMemoryBytes + max(0, s.slots-slotsKept)*slotMemoryBytes +
		2*s.aborted.Set().Len()*format.RangeMemoryBytes
}

// EvictMemory drops most of the aborted ranges.
func (s *State) EvictMemory(kind ledger.StateKind, _ time.Duration) (bytes int) {
	if kind != ledger.Transactions {
		return 0
	}
	before := s.aborted.Set().Len()
	s.aborted.Shrink(abortedRangesKept)
	return 2 * (before - s.aborted.Set().Len()) * format.RangeMemoryBytes
}
