package proto

import (
	"encoding/binary"
	"math"
)

// rawRecord is a record's fields as encoded in the record area.
type rawRecord struct {
	timestampDelta int64
	offsetDelta    int32
	headerCount    int32
	key, value     []byte // nil when null
	headers        []byte // the headers after their count
}

// recordOrigin holds the batch header fields that apply to all of its records.
type recordOrigin struct {
	baseOffset    int64
	lastDelta     int32
	baseTimestamp int64
	appendTime    int64 // -1 when the records have times of their own
}

func originOf(b Batch) recordOrigin {
	o := recordOrigin{baseOffset: b.BaseOffset(), lastDelta: b.LastOffsetDelta(),
		baseTimestamp: b.BaseTimestamp(), appendTime: -1}
	if b.TimestampType() == TimestampAppend {
		o.appendTime = b.MaxTimestamp()
	}
	return o
}

// recordCursor walks over a record area.
//
// Invariant: 0 <= off <= len(b).
type recordCursor struct {
	b   []byte
	off int
}

// recordProblem identifies a decoding failure. It is a number rather than an error, so that
// decoding valid records has no overhead.
type recordProblem uint8

const (
	problemNone recordProblem = iota
	problemEnd
	problemVarint
	problemLength
	problemAttributes
	problemNegative
	problemHeaders
	problemHeaderKey
	problemOffsetDelta
	problemOffsetOutside
)

var recordProblemTexts = [...]string{
	problemNone:          "nothing is wrong",
	problemEnd:           "the record is truncated",
	problemVarint:        "a varint overflows or has redundant bytes",
	problemLength:        "the record's length does not match its content",
	problemAttributes:    "the record's attributes must be 0",
	problemNegative:      "a length field is less than -1",
	problemHeaders:       "the number of headers is negative or too large for the record's size",
	problemHeaderKey:     "a header's key is null",
	problemOffsetDelta:   "offset deltas must count up from 0 without gaps",
	problemOffsetOutside: "the offset delta is outside the batch",
}

// String returns a description of the problem.
func (p recordProblem) String() string { return recordProblemTexts[p] }

// nextOf reads one record of a stored batch into r, whose byte slices alias the cursor's buffer.
// raw is scratch space that avoids an allocation.
func (c *recordCursor) nextOf(o *recordOrigin, raw *rawRecord, r *Record) recordProblem {
	if problem := c.next(raw); problem != problemNone {
		return problem
	}
	if raw.offsetDelta < 0 || raw.offsetDelta > o.lastDelta {
		return problemOffsetOutside
	}
	r.Offset = o.baseOffset + int64(raw.offsetDelta)
	if r.Timestamp = o.appendTime; r.Timestamp < 0 {
		r.Timestamp = o.baseTimestamp + raw.timestampDelta
	}
	r.Key, r.Value = raw.key, raw.value
	r.Headers = r.Headers[:0]
	if raw.headerCount == 0 {
		return problemNone
	}
	off := 0
	for range raw.headerCount { // already validated by next
		var h Header
		h.Key, off = nullableAt(raw.headers, off)
		h.Value, off = nullableAt(raw.headers, off)
		r.Headers = append(r.Headers, h)
	}
	return problemNone
}

// nextPosition is like nextOf, but reads only the record's offset and timestamp. If those or the record's
// length are invalid, it returns false without advancing.
func (c *recordCursor) nextPosition(o *recordOrigin, r *Record) bool {
	length, off := uvarintAt(c.b, c.off)
	if off < 0 || length == 0 || length&1 != 0 || length>>1 > uint64(len(c.b)-off) {
		return false
	}
	b := c.b[:off+int(length>>1)]
	timestampDelta, off := uvarintAt(b, off+1) // after the attributes
	if off < 0 {
		return false
	}
	offsetDelta, off := uvarintAt(b, off)
	if off < 0 || offsetDelta&1 != 0 || int64(offsetDelta>>1) > int64(o.lastDelta) {
		return false
	}
	r.Offset = o.baseOffset + int64(offsetDelta>>1)
	if r.Timestamp = o.appendTime; r.Timestamp < 0 {
		r.Timestamp = o.baseTimestamp + (int64(timestampDelta>>1) ^ -int64(timestampDelta&1))
	}
	c.off = len(b)
	return true
}

// next reads one record and advances past it. On failure, off is near the invalid bytes.
func (c *recordCursor) next(r *rawRecord) recordProblem {
	if c.nextPlain(r) {
		return problemNone
	}
	return c.nextAny(r)
}

// nextAny is the slow path of next, which finds out what is wrong with a record.
func (c *recordCursor) nextAny(r *rawRecord) recordProblem {
	length, problem := c.varint32()
	if problem != problemNone {
		return problem
	}
	if length < 0 || int(length) > len(c.b)-c.off {
		return problemEnd
	}
	// Nothing of the record is read from outside its own bytes.
	in := recordCursor{b: c.b[:c.off+int(length)], off: c.off}
	problem = in.fields(r)
	c.off = in.off
	return problem
}

// nextPlain is the fast path for a valid record. For any other, it returns false without advancing.
func (c *recordCursor) nextPlain(r *rawRecord) bool {
	b := c.b
	length, off := uvarintAt(b, c.off)
	if off < 0 || length&1 != 0 || length>>1 > uint64(len(b)-off) {
		return false
	}
	b = b[: off+int(length>>1) : off+int(length>>1)]
	if off == len(b) || b[off] != 0 {
		return false
	}
	timestampDelta, off := uvarintAt(b, off+1)
	if off < 0 {
		return false
	}
	offsetDelta, off := uvarintAt(b, off)
	if off < 0 || offsetDelta > math.MaxUint32 {
		return false
	}
	key, off := nullableAt(b, off)
	if off < 0 {
		return false
	}
	value, off := nullableAt(b, off)
	if off == len(b)-1 && off >= 0 && b[off] == 0 { // the number of headers
		r.headerCount, r.headers = 0, nil
	} else if off < 0 || !r.setHeaders(b, off) {
		return false
	}
	r.timestampDelta = int64(timestampDelta>>1) ^ -int64(timestampDelta&1)
	r.offsetDelta = int32(uint32(offsetDelta)>>1) ^ -int32(offsetDelta&1)
	r.key, r.value = key, value
	c.off = len(b)
	return true
}

// setHeaders reports whether the rest of a record, from off, is a valid number of headers and those headers.
func (r *rawRecord) setHeaders(b []byte, off int) bool {
	count, first := uvarintAt(b, off)
	if first < 0 || count&1 != 0 || count>>1 > uint64(len(b)-first)/2 {
		return false
	}
	off = first
	for range count >> 1 {
		var key []byte
		if key, off = nullableAt(b, off); key == nil {
			return false
		}
		if _, off = nullableAt(b, off); off < 0 {
			return false
		}
	}
	r.headerCount, r.headers = int32(count>>1), b[first:]
	return off == len(b)
}

// uvarintAt reads a varint and returns the offset of the next field, which is negative on failure.
func uvarintAt(b []byte, off int) (uint64, int) {
	if uint(off) < uint(len(b)) && b[off] < 0x80 {
		return uint64(b[off]), off + 1
	}
	return uvarintLongAt(b, off)
}

func uvarintLongAt(b []byte, off int) (uint64, int) {
	if off+1 < len(b) && b[off+1] < 0x80 && b[off+1] > 0 {
		return uint64(b[off]&0x7f) | uint64(b[off+1])<<7, off + 2
	}
	c := recordCursor{b: b, off: off}
	v, problem := c.uvarint()
	if problem != problemNone {
		return 0, -1
	}
	return v, c.off
}

// nullableAt reads length-prefixed bytes and returns the offset of the next field, which is
// negative on failure.
func nullableAt(b []byte, off int) ([]byte, int) {
	n, off := uvarintAt(b, off)
	switch {
	case off < 0:
		return nil, -1
	case n == 1: // -1 in zigzag
		return nil, off
	case n&1 != 0 || n>>1 > uint64(len(b)-off):
		return nil, -1
	}
	end := off + int(n>>1)
	return b[off:end:end], end
}

// fields reads a record's fields after its length and checks that they fill c exactly.
func (c *recordCursor) fields(r *rawRecord) (problem recordProblem) {
	if c.off == len(c.b) {
		return problemEnd
	}
	if c.b[c.off] != 0 {
		return problemAttributes
	}
	c.off++
	if r.timestampDelta, problem = c.varint64(); problem != problemNone {
		return problem
	}
	if r.offsetDelta, problem = c.varint32(); problem != problemNone {
		return problem
	}
	if r.key, problem = c.nullable(); problem != problemNone {
		return problem
	}
	if r.value, problem = c.nullable(); problem != problemNone {
		return problem
	}
	if r.headerCount, problem = c.varint32(); problem != problemNone {
		return problem
	}
	if r.headerCount < 0 || int(r.headerCount) > (len(c.b)-c.off)/2 {
		return problemHeaders
	}
	r.headers = c.b[c.off:]
	for range r.headerCount {
		if _, _, problem = c.header(); problem != problemNone {
			return problem
		}
	}
	if c.off != len(c.b) {
		return problemLength
	}
	return problemNone
}

// header reads one header. Its key is never null, its value may be.
func (c *recordCursor) header() (key, value []byte, problem recordProblem) {
	if key, problem = c.nullable(); problem != problemNone {
		return nil, nil, problem
	}
	if key == nil {
		return nil, nil, problemHeaderKey
	}
	value, problem = c.nullable()
	return key, value, problem
}

// nullable reads length-prefixed bytes. A length of -1 means null and returns nil.
func (c *recordCursor) nullable() ([]byte, recordProblem) {
	n, problem := c.varint32()
	switch {
	case problem != problemNone:
		return nil, problem
	case n == -1:
		return nil, problemNone
	case n < -1:
		return nil, problemNegative
	case int(n) > len(c.b)-c.off:
		return nil, problemEnd
	}
	b := c.b[c.off : c.off+int(n) : c.off+int(n)]
	c.off += int(n)
	return b, problemNone
}

// varint32 reads a zigzag varint that fits in 32 bits.
func (c *recordCursor) varint32() (int32, recordProblem) {
	v, problem := c.uvarint()
	if v > math.MaxUint32 {
		return 0, problemVarint
	}
	return int32(uint32(v)>>1) ^ -int32(v&1), problem
}

// varint64 reads a zigzag varint that fits in 64 bits.
func (c *recordCursor) varint64() (int64, recordProblem) {
	v, problem := c.uvarint()
	return int64(v>>1) ^ -int64(v&1), problem
}

// uvarint reads a varint of up to 64 bits. Nearly all varints in records are one or two bytes long.
// Writers use the shortest encoding, so a longer one is invalid.
func (c *recordCursor) uvarint() (uint64, recordProblem) {
	b := c.b[c.off:]
	if len(b) > 0 && b[0] < 0x80 {
		c.off++
		return uint64(b[0]), problemNone
	}
	if len(b) > 1 && b[1] < 0x80 && b[1] > 0 {
		c.off += 2
		return uint64(b[0]&0x7f) | uint64(b[1])<<7, problemNone
	}
	return c.uvarintLong()
}

func (c *recordCursor) uvarintLong() (uint64, recordProblem) {
	v, n := binary.Uvarint(c.b[c.off:])
	switch {
	case n == 0:
		return 0, problemEnd
	case n < 0 || n != sizeUvarint(v):
		return 0, problemVarint
	}
	c.off += n
	return v, problemNone
}
