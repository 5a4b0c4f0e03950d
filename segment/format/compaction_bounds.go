package format

import "github.com/pulsemq/pulsemq/core"

// CompactionBounds says how far compaction has gone in a part of a log. Replicas compact independently. A
// part of one replica may follow a part of another only if its Dropped is at most the other's Applied.
// Otherwise a deleted key or an aborted batch could come back.
//
// Stored bounds are unknown if Applied is 0. Storing others needs core.LevelJobs.
type CompactionBounds struct {
	// Applied is the offset below which all tombstones and aborts have taken effect in this part. In a
	// segment's header, it also covers the preceding segments that have lower numbers.
	Applied core.Offset
	// Dropped is the offset from which this part still has the tombstones, and the markers of aborted batches.
	Dropped core.Offset
}

// Within returns the bounds of the compacted offsets [base, next). It assumes the worst if b is unknown.
func (b CompactionBounds) Within(base, next core.Offset) CompactionBounds {
	if b.Applied == 0 {
		b.Dropped = next
	}
	return CompactionBounds{Applied: max(b.Applied, base), Dropped: min(b.Dropped, next)}
}
