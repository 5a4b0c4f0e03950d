package proto

import "iter"

// CountItems returns the number of list elements and tagged fields in a request's payload. It stops
// as soon as the count exceeds limit, before it allocates the list that exceeds it. In a malformed
// payload, it counts the items that Decode would allocate before it fails.
func CountItems(command Command, payload []byte, limit int) int {
	r := newReader(payload)
	r.itemsMax = max(limit, 1)
	if m, ok := NewRequest(command).(interface{ decode(*reader) }); ok {
		m.decode(&r)
	}
	return r.items
}

// AllHeaders iterates over the names and values of all headers in a batch's uncompressed records.
// Unlike a RecordIterator, it needs no memory for a record's headers. It stops at a corrupt record.
func AllHeaders(records []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		var r rawRecord
		for c := (recordCursor{b: records}); c.off < len(records) && c.next(&r) == problemNone; {
			headers := recordCursor{b: r.headers}
			for range r.headerCount {
				if name, value, _ := headers.header(); !yield(name, value) {
					return
				}
			}
		}
	}
}
