package pulsemq

import (
	"fmt"
	"time"
)

type startKind uint8

const (
	startEarliest startKind = iota
	startLatest
	startOffset
	startTime
	startActualEnd // after the messages that wait for an open transaction
)

// Start is a position in a partition. The zero value is the oldest retained message.
type Start struct {
	kind   startKind
	offset int64
	ms     int64
}

// StartEarliest returns the position of the oldest retained message.
func StartEarliest() Start { return Start{} }

// StartLatest returns the position after the newest message, so that only new messages are read.
func StartLatest() Start { return Start{kind: startLatest} }

// StartOffset returns the position of an offset. At the end of the log, the consumer waits for the
// next message.
func StartOffset(offset int64) Start { return Start{kind: startOffset, offset: offset} }

// StartTime returns the position of the first message whose timestamp is at or after t, or the end
// of the partition if there is none.
func StartTime(t time.Time) Start { return Start{kind: startTime, ms: t.UnixMilli()} }

// String describes the position.
func (s Start) String() string {
	switch s.kind {
	case startLatest:
		return "latest"
	case startOffset:
		return fmt.Sprintf("offset %d", s.offset)
	case startTime:
		return "time " + time.UnixMilli(s.ms).UTC().Format(time.RFC3339Nano)
	}
	return "earliest"
}

// validate rejects start positions that are invalid for every partition.
func (s Start) validate() error {
	if s.kind == startOffset && s.offset < 0 {
		return ErrInvalidRequest.Errorf("start offset %d is negative; use StartEarliest or StartLatest to start at either end",
			s.offset)
	}
	if s.kind == startTime && s.ms < 0 {
		return ErrInvalidRequest.Errorf("start time %s is before 1970",
			time.UnixMilli(s.ms).UTC().Format(time.RFC3339))
	}
	return nil
}
