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
