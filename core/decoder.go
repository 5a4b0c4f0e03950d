package core

import "encoding/binary"

// Decoder reads big-endian fields in order. After a truncated or invalid field, Failed is set, Rest is
// empty, and all reads return zeros. A caller can therefore check once, at the end.
type Decoder struct {
	Rest   []byte
	Failed bool
}

// Require fails the decoder unless valid is true, and reports whether the input is still valid.
func (d *Decoder) Require(valid bool) bool {
	if !valid {
		d.Rest, d.Failed = nil, true
	}
	return !d.Failed
}

// Take returns the next n bytes, which alias the input. If they are missing, it allocates n zeros, so
// the caller must limit n.
func (d *Decoder) Take(n int) []byte {
	if !d.Require(n <= len(d.Rest)) {
		return make([]byte, n)
	}
	b := d.Rest[:n:n]
	d.Rest = d.Rest[n:]
	return b
}

// U8 reads one byte.
func (d *Decoder) U8() uint8 { return d.Take(1)[0] }

// U16 reads a 16-bit integer.
func (d *Decoder) U16() uint16 { return binary.BigEndian.Uint16(d.Take(2)) }

// U32 reads a 32-bit integer.
func (d *Decoder) U32() uint32 { return binary.BigEndian.Uint32(d.Take(4)) }

// U64 reads a 64-bit integer.
func (d *Decoder) U64() uint64 { return binary.BigEndian.Uint64(d.Take(8)) }

// Finished reports whether the input had exactly the fields that were read.
func (d *Decoder) Finished() bool { return !d.Failed && len(d.Rest) == 0 }
