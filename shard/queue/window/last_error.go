package window

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// lastErrorBytes is the maximum size of a last error in a snapshot, excluding its text: 9 bytes
	// for the offset, 5 for the text's number and length, and a share of the count that precedes the list.
	lastErrorBytes = 16

	// textReserved is the part of a partition's budget for error text that nack reasons may not
	// use, so that they cannot crowd out the reasons of dead-lettered records.
	textReserved = core.QueueTextBytesMax / 2
)

// lastErrors holds the reason of the latest nack for records that may be delivered again.
//
// Equal texts are stored once, from the first op with SharesText until no error is left. The log decides this, and not
// a replica's feature level, so that all replicas drop the same texts.
//
// Invariants: each of these records has been attempted and has not ended. Both maps are nil if there is no error.
type lastErrors struct {
	byOffset map[int64]string
	texts    map[string]sharedText // nil unless texts are shared
	bytes    int
	end      int64 // upper bound on the offsets, which saves newer records a lookup
}

// sharedText is the only copy of a text, and the number of records that have it.
type sharedText struct {
	text    string
	records int
}

// put replaces a record's last error, and returns the room that is left. A text that does not fit
// is dropped.
func (e *lastErrors) put(offset int64, text string, share bool, room int) int {
	room += e.drop(offset)
	if share && e.texts == nil && e.bytes > 0 {
		room += e.shareTexts()
	}
	size := e.sizeOf(text)
	if text == "" || room-size < textReserved {
		return room
	}
	if e.byOffset == nil {
		e.byOffset = map[int64]string{}
		if share {
			e.shareTexts()
		}
	}
	e.add(offset, text)
	return room - size
}

// sizeOf returns the bytes that one more record with a text would take.
func (e *lastErrors) sizeOf(text string) int {
	if e.texts[text].records > 0 {
		return lastErrorBytes
	}
	return lastErrorBytes + len(text)
}

func (e *lastErrors) add(offset int64, text string) {
	e.bytes += e.sizeOf(text)
	if e.texts != nil {
		shared := e.texts[text]
		text = cmp.Or(shared.text, text)
		e.texts[text] = sharedText{text, shared.records + 1}
	}
	e.byOffset[offset], e.end = text, max(e.end, offset+1)
}

// shareTexts begins to store each text once, and returns the bytes that this frees.
func (e *lastErrors) shareTexts() int {
	before := e.bytes
	e.texts, e.bytes = map[string]sharedText{}, 0
	for offset, text := range e.byOffset { // the order doesn't matter
		e.add(offset, text)
	}
	return before - e.bytes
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
	if records := e.texts[text].records; records > 1 {
		e.texts[text] = sharedText{text, records - 1}
	} else {
		delete(e.texts, text)
	}
	size := e.sizeOf(text)
	delete(e.byOffset, offset)
	if e.bytes -= size; e.bytes == 0 {
		e.byOffset, e.texts = nil, nil
	}
	return size
}

// forgetError drops the last error of the record in a slot.
func (w *Window) forgetError(i slot) {
	if w.errors.bytes > 0 {
		w.errors.drop(w.offsetOf(i))
	}
}

// LastError returns the error of a record's last nack, or "".
func (w *Window) LastError(offset int64) string { return w.errors.byOffset[offset] }

// HasLastErrors reports whether any record has a last error.
func (w *Window) HasLastErrors() bool { return w.errors.bytes > 0 }

func (e *lastErrors) append(b []byte) []byte {
	if e.texts != nil {
		b = append(b, 0)
	}
	b = binary.AppendUvarint(b, uint64(len(e.byOffset)))
	previous, numbers := int64(0), make(map[string]uint64, len(e.texts))
	for _, offset := range slices.Sorted(maps.Keys(e.byOffset)) {
		b = binary.AppendUvarint(b, uint64(offset-previous))
		if e.texts != nil {
			b = appendSharedText(b, e.byOffset[offset], numbers)
		} else {
			b = appendReason(b, Nacked, e.byOffset[offset])
		}
		previous = offset
	}
	return b
}

// appendSharedText appends a text's number. A new text gets the next number, and is appended too.
func appendSharedText(b []byte, text string, numbers map[string]uint64) []byte {
	if number, known := numbers[text]; known {
		return binary.AppendUvarint(b, number)
	}
	number := uint64(len(numbers))
	numbers[text] = number
	b = binary.AppendUvarint(b, number)
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// sharedText reads what appendSharedText writes.
func (r *reader) sharedText(texts *[]string) string {
	number := int(r.uvarint(uint64(len(*texts))))
	if number == len(*texts) {
		*texts = append(*texts, r.string(core.SettleReasonBytesMax))
	}
	return (*texts)[number]
}

func (w *Window) readLastErrors(r *reader) {
	n := r.uvarint(uint64(w.Size()))
	shared := n == 0
	if shared {
		n = r.uvarint(uint64(w.Size()))
	}
	var texts []string
	for offset := int64(0); n > 0 && r.err == nil; n-- {
		offset += int64(r.uvarint(uint64(w.High() - offset)))
		var text string
		if shared {
			text = r.sharedText(&texts)
		} else {
			_, text = r.reason()
		}
		if w.Pending(offset) && w.at(w.slotOf(offset)).attempts > 0 {
			w.errors.put(offset, text, shared, core.QueueTextBytesMax)
		} else {
			r.fail(fmt.Errorf("found a last error for record %d, which is not being retried", offset))
		}
	}
}
