package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// TransactionOwner is a LogOwner whose log may contain transaction markers.
type TransactionOwner interface {
	// Transactions describes the state that Replay has built: its most recent aborted ranges, and
	// the offset below which every transaction is decided. The table is nil if no transaction has
	// used the partition.
	Transactions() (recent *aborted.Table, stable core.Offset)
}

// transactions returns the owner's transaction state. See TransactionOwner.
func (l *Log) transactions() (recent *aborted.Table, stable core.Offset) {
	if owner, ok := l.owner.(TransactionOwner); ok {
		return owner.Transactions()
	}
	return nil, 0
}

// transactional reports whether a transaction has used the log. A lost frame without offsets then
// matters as much as lost records, because it may have been a marker.
func (l *Log) transactional() bool {
	recent, _ := l.transactions()
	return recent != nil
}

// hasRoomForRanges reports whether n more aborted ranges certainly fit in the active segment. The
// part that its index does not cover is assumed to be full of them, so after a restart the first
// abort may roll a large segment early.
func (g *segment) hasRoomForRanges(n int) bool {
	if n == 0 {
		return true
	}
	if g.index != nil {
		n += g.index.Markers.Aborted.Len()
	}
	unindexed := max(0, g.indexStart()-format.FileHeaderBytes)
	return int64(n)+unindexed/format.AbortedRangeBytes <= format.SegmentRangesMax
}
