package kafka

import "encoding/binary"

// writer encodes the responses that are built by hand.
type writer struct {
	b        []byte
	flexible bool
}

// begin writes a placeholder for the response's size, and its header.
func (w *writer) begin(h header) {
	w.i32(0)
	w.i32(h.correlation)
	w.tags()
}

func (w *writer) i16(v int16) { w.b = binary.BigEndian.AppendUint16(w.b, uint16(v)) }
func (w *writer) i32(v int32) { w.b = binary.BigEndian.AppendUint32(w.b, uint32(v)) }
func (w *writer) i64(v int64) { w.b = binary.BigEndian.AppendUint64(w.b, uint64(v)) }

// length writes the length of an array or of bytes.
func (w *writer) length(n int) {
	if w.flexible {
		w.b = binary.AppendUvarint(w.b, uint64(n+1))
		return
	}
	w.i32(int32(n))
}

// text writes a string. Use null for a null string.
func (w *writer) text(s string) {
	if w.flexible {
		w.b = binary.AppendUvarint(w.b, uint64(len(s)+1))
	} else {
		w.i16(int16(len(s)))
	}
	w.b = append(w.b, s...)
}

func (w *writer) null() {
	if w.flexible {
		w.b = append(w.b, 0)
		return
	}
	w.i16(-1)
}

// tags writes an empty set of tagged fields.
func (w *writer) tags() {
	if w.flexible {
		w.b = append(w.b, 0)
	}
}
