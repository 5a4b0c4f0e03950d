package aborted

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Filter recognizes the batches in any of its sets of aborted ranges.
//
// A batch is aborted only if a range says so. Its producer ID proves nothing, because releases 0.1
// and 0.2 accepted plain batches with any ID.
type Filter []*format.RangeSet

// Transactional reports whether a batch has records that a transaction may have written.
func Transactional(b proto.Batch) bool {
	return core.ProducerID(b.ProducerID()).Transactional() && b.Count() > 0
}

// Hides reports whether a batch has records and is aborted.
func (f Filter) Hides(b proto.Batch) bool {
	if !Transactional(b) {
		return false
	}
	for _, set := range f {
		if set.Hides(core.ProducerID(b.ProducerID()), core.Offset(b.BaseOffset())) {
			return true
		}
	}
	return false
}

// Overlaps reports whether the filter may hide a batch that has an offset in [first, next).
func (f Filter) Overlaps(first, next core.Offset) bool {
	for _, set := range f {
		if set.Overlaps(first, next) {
			return true
		}
	}
	return false
}
