package window

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// lastErrorBytes is the maximum size of a last error in a snapshot, excluding its text: 9 bytes
	// for the offset, 3 for the length, and a share of the count that precedes the list.
	lastErrorBytes = 16

	// textReserved is the part of a partition's budget for error text that nack reasons may not
	// use, so that they cannot crowd out the reasons of dead-lettered records.
	textReserved = core.QueueTextBytesMax / 2
)

// lastErrors holds the reason of the latest nack for records that may be delivered again.
//
// Invariant: each of these records has been attempted and has not ended.
type lastErrors struct {
	byOffset map[int64]string
	bytes    int
	end      int64 // upper bound on the offsets, which saves newer records a lookup
}

// put replaces a record's last error, and returns the room that is left. A text that does not fit
// is dropped.
func (e *lastErrors) put(offset int64, text string, room int) int {
	room += e.drop(offset)
	size := lastErrorBytes + len(text)
	if text == "" || room-size < textReserved {
		return room
	}
	if e.byOffset == nil {
		e.byOffset = map[int64]string{}
	}
	e.byOffset[offset], e.end = text, max(e.end, offset+1)
	e.bytes += size
	return room - size
}

// drop forgets a record's last error, and returns the bytes that this frees.
func (e *lastErrors) drop(offset int64) int {
	if offset >= e.end {
		return 0
	}
	text, known := e.byOffset[offset]
	if !known {
		return 0
	}
	size := lastErrorBytes + len(text)
	delete(e.byOffset, offset)
	if e.bytes -= size; e.bytes == 0 {
		e.byOffset = nil
	}
	return size
}

// forgetError drops the last error of the record in a slot.
func (w *Window) forgetError(i slot) {
	if w.errors.bytes > 0 {
		w.errors.drop(w.offsetOf(i))
	}
}

// HasLastErrors reports whether any record has a last error.
func (w *Window) HasLastErrors() bool { return w.errors.bytes > 0 }

func (e *lastErrors) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(e.byOffset)))
	previous := int64(0)
	for _, offset := range slices.Sorted(maps.Keys(e.byOffset)) {
		b = binary.AppendUvarint(b, uint64(offset-previous))
		b = appendReason(b, Nacked, e.byOffset[offset])
		previous = offset
	}
	return b
}

func (w *Window) readLastErrors(r *reader) {
	offset := int64(0)
	for n := r.uvarint(uint64(w.Size())); n > 0 && r.err == nil; n-- {
		offset += int64(r.uvarint(uint64(w.High() - offset)))
		if _, text := r.reason(); w.Pending(offset) && w.at(w.slotOf(offset)).attempts > 0 {
			w.errors.put(offset, text, core.QueueTextBytesMax)
		} else {
			r.fail(fmt.Errorf("found a last error for record %d, which is not being retried", offset))
		}
	}
}
