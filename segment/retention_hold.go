package segment

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
)

// NoHold is the result of RetentionHold if retention by age may remove any record.
const NoHold core.Offset = math.MaxInt64

// RetentionHolder is a LogOwner that still needs some records, however old they are.
type RetentionHolder interface {
	// RetentionHold returns the first offset that retention by age must keep, or NoHold. It does
	// not restrict retention by size (see SizeHolder) or Trim.
	RetentionHold() core.Offset
}

func (l *Log) retentionHold() core.Offset {
	if holder, ok := l.owner.(RetentionHolder); ok {
		return holder.RetentionHold()
	}
	return NoHold
}

// SizeHolder is a LogOwner that still needs some records, however large the log is.
type SizeHolder interface {
	// SizeHold returns the first offset that retention by size must keep, or NoHold.
	SizeHold() core.Offset
}

func (l *Log) sizeHold() core.Offset {
	if holder, ok := l.owner.(SizeHolder); ok {
		return holder.SizeHold()
	}
	return NoHold
}

// JobHolder is a LogOwner with records that only newer records may push out of the log.
type JobHolder interface {
	// JobHold returns the first offset that retention by size must not remove because of state frames, or NoHold.
	JobHold() core.Offset
}

func (l *Log) jobHold() core.Offset {
	if holder, ok := l.owner.(JobHolder); ok {
		return holder.JobHold()
	}
	return NoHold
}

// CopyOwner is a LogOwner whose oldest records were first stored in another cluster.
type CopyOwner interface {
	// ExpiredCopies returns the offset below which the original records have expired. firstAppended is the
	// append time of the log's oldest entry.
	ExpiredCopies(firstAppended int64) core.Offset
}

// startAfterCopies returns the log start that follows from the ages of copied records. It relies on targetStart
// to find the oldest local entry.
func (l *Log) startAfterCopies() core.Offset {
	owner, ok := l.owner.(CopyOwner)
	if !ok || l.options.RetentionNanos < 0 {
		return 0
	}
	first := l.retention.expiry.time
	if l.start < min(l.firstStored(), l.offloadLimit()) {
		if entries := l.manifest().Entries.From(l.start); len(entries) > 0 {
			first = entries[0].FirstAppendTime
		}
	}
	if end := owner.ExpiredCopies(first); first != 0 && end > l.start {
		return min(end, l.retentionHold())
	}
	return 0
}
