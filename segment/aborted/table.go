package aborted

import (
	"cmp"
	"encoding/binary"
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// RangesDefault is how many ranges a partition keeps in memory.
const RangesDefault = 4096

// Table holds a partition's most recent aborted ranges. Older ones are in the segments' indexes.
type Table struct {
	// Limit is the number of ranges that the table keeps. 0 means RangesDefault.
	Limit int

	ranges       format.RangeSet // in the order of their markers
	completeFrom core.Offset
}

// Add adds a range, and evicts the oldest one if the table is full.
func (t *Table) Add(r format.AbortedRange) {
	limit := cmp.Or(t.Limit, RangesDefault)
	for t.ranges.Add(r); t.ranges.Len() > limit; {
		t.completeFrom = max(t.completeFrom, t.ranges.RemoveOldest().Next)
	}
}

// Shrink evicts the oldest ranges until at most keep are left, and frees their memory.
func (t *Table) Shrink(keep int) {
	ranges := t.ranges.Ranges()
	if len(ranges) <= keep {
		return
	}
	for _, r := range ranges[:len(ranges)-keep] {
		t.completeFrom = max(t.completeFrom, r.Next)
	}
	t.ranges = format.RangeSet{}
	t.ranges.Add(ranges[len(ranges)-keep:]...)
}

// CompleteFrom returns the offset from which the table has every aborted range.
func (t *Table) CompleteFrom() core.Offset { return t.completeFrom }

// Hides reports whether the table has a range with the producer's batch at an offset.
func (t *Table) Hides(producer core.ProducerID, offset core.Offset) bool {
	return t.ranges.Hides(producer, offset)
}

// Set returns the table's ranges. It changes with the table, and the caller must not modify it.
func (t *Table) Set() *format.RangeSet { return &t.ranges }

// AppendState appends the table:
//
//	complete from i64 | ranges (see format.AbortedRange), to the end
func (t *Table) AppendState(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(t.completeFrom))
	for _, r := range t.ranges.Ranges() {
		b = r.Append(b)
	}
	return b
}

// Restore loads the output of AppendState into an empty table.
func (t *Table) Restore(b []byte) error {
	if len(b)%format.AbortedRangeBytes != 8 {
		return errors.New("the stored aborted ranges are truncated")
	}
	t.completeFrom = core.Offset(binary.BigEndian.Uint64(b))
	for b = b[8:]; len(b) > 0; b = b[format.AbortedRangeBytes:] {
		t.Add(format.ParseAbortedRange(b))
	}
	return nil
}
