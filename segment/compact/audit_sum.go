package compact

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// recordSum has the checksums of a batch's kept records.
type recordSum struct {
	identity uint32 // of offsets, timestamps, keys and null values
	contents uint32 // of values and headers, which a stream doesn't return

	scratch [8]byte // a local array would be allocated
}

func (s *recordSum) reset() { *s = recordSum{} }

func (s *recordSum) add(r *proto.Record) {
	s.addNumber(&s.identity, r.Offset)
	s.addNumber(&s.identity, r.Timestamp)
	s.addBytes(&s.identity, r.Key)
	s.addBytes(&s.identity, r.Value[:0]) // nil for a null value
	s.addBytes(&s.contents, r.Value)
	s.addNumber(&s.contents, int64(len(r.Headers)))
	for _, h := range r.Headers {
		s.addBytes(&s.contents, h.Key)
		s.addBytes(&s.contents, h.Value)
	}
}

func (s *recordSum) addBytes(sum *uint32, b []byte) {
	if b == nil {
		s.addNumber(sum, -1)
		return
	}
	s.addNumber(sum, int64(len(b)))
	*sum = crc32.Update(*sum, format.Castagnoli, b)
}

func (s *recordSum) addNumber(sum *uint32, n int64) {
	binary.BigEndian.PutUint64(s.scratch[:], uint64(n))
	*sum = crc32.Update(*sum, format.Castagnoli, s.scratch[:])
}

// deltaSet is a bitmap of offset deltas. It grows only up to its highest member, because an empty batch can span
// billions of offsets.
type deltaSet []uint64

func (s *deltaSet) add(delta int64) {
	for int64(len(*s)) <= delta/64 {
		*s = append(*s, 0)
	}
	(*s)[delta/64] |= 1 << (delta % 64)
}

func (s deltaSet) has(delta int64) bool {
	return delta/64 < int64(len(s)) && s[delta/64]&(1<<(delta%64)) != 0
}
