package kafka

import "encoding/binary"

// reader reads the fields of hand-parsed requests. At the first incomplete field, it sets short,
// and all later reads return zero.
type reader struct {
	b     []byte
	at    int
	short bool // incomplete; more input may fix it
	bad   bool // malformed
}

func (r *reader) take(n int) []byte {
	if r.short || r.bad || n > len(r.b)-r.at {
		r.short = true
		return nil
	}
	b := r.b[r.at : r.at+n]
	r.at += n
	return b
}

func (r *reader) i8() int8 {
	if b := r.take(1); b != nil {
		return int8(b[0])
	}
	return 0
}

func (r *reader) i16() int16 {
	if b := r.take(2); b != nil {
		return int16(binary.BigEndian.Uint16(b))
	}
	return 0
}

func (r *reader) i32() int32 {
	if b := r.take(4); b != nil {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

func (r *reader) uvarint() int {
	v, n := binary.Uvarint(r.b[r.at:])
	switch {
	case r.short || r.bad:
		return 0
	case n == 0:
		r.short = true
		return 0
	case n < 0 || n > binary.MaxVarintLen32 || v > 1<<31:
		r.bad = true
		return 0
	}
	r.at += n
	return int(v)
}

// length reads the length of a string, bytes or array, where -1 is null. Flexible versions encode
// length+1 as an unsigned varint. Others use an integer of the given width in bytes.
func (r *reader) length(flexible bool, bytes int) int {
	n := 0
	switch {
	case flexible:
		n = r.uvarint() - 1
	case bytes == 2:
		n = int(r.i16())
	default:
		n = int(r.i32())
	}
	if r.short {
		return 0
	}
	if n < -1 {
		r.bad = true
		return 0
	}
	return n
}

// text reads a string of at most limit bytes. It returns nil for null.
func (r *reader) text(flexible bool, limit int) []byte {
	n := r.length(flexible, 2)
	if n > limit {
		r.bad = true
	}
	if n < 0 || r.bad {
		return nil
	}
	return r.take(n)
}

// tags skips the tagged fields of flexible versions.
func (r *reader) tags(flexible bool) {
	if !flexible {
		return
	}
	for n := r.uvarint(); n > 0 && !r.short && !r.bad; n-- {
		r.uvarint()
		r.take(r.uvarint())
	}
}
