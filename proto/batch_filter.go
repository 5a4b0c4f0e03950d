package proto

import (
	"encoding/binary"
	"math"
)

// BatchFilter removes records from stored batches. The remaining records keep their bytes, offsets
// and timestamps. The batch keeps its base offset, leader epoch, last offset delta and producer, so
// consumers see gaps and producer sequences stay intact. The zero value is ready to use, and
// buffers are reused between calls.
type BatchFilter struct {
	// PositionsOnly skips each record's key, value and headers without checking them. The record passed
	// to keep then has only its offset and timestamp.
	PositionsOnly bool
	// Tombstones replaces a record with a tombstone for its key instead of removing it. The tombstone has
	// the record's offset and timestamp, and no headers. It can't be combined with PositionsOnly.
	Tombstones bool

	raw    rawRecord
	record Record
	left   []byte // the records that are kept, which overwrite the decompressed ones
}

// Append appends a copy of the batch to dst with only the records for which keep returns true, and
// returns their number. If all are kept, the copy is identical. If none are, it is a header with a
// count of 0. The record passed to keep is valid only during that call. Nothing is appended if the
// records are invalid or exceed recordBytesMax bytes.
func (f *BatchFilter) Append(dst []byte, b Batch, recordBytesMax int,
	keep func(*Record) bool) (out []byte, count int, err error) {
	area := b.Records()
	if b.Codec() != CodecNone && b.Count() > 0 {
		if area, err = Decompress(f.left[:0], b.Codec(), area, recordBytesMax); err != nil {
			return dst, 0, err
		}
		f.left = area
	}
	f.left = f.left[:0]
	latest, changed := int64(0), false
	origin := originOf(b)
	c := recordCursor{b: area}
	for i := range int(b.Count()) {
		from := c.off
		if !f.PositionsOnly || !c.nextPosition(&origin, &f.record) {
			if problem := c.nextOf(&origin, &f.raw, &f.record); problem != problemNone {
				return dst, 0, &BatchError{Code: CodeCorruptBatch, Record: i, Offset: c.off,
					Problem: problem.String()}
			}
		}
		switch {
		case keep(&f.record):
			f.left = append(f.left, area[from:c.off]...)
		case f.Tombstones && f.record.Key != nil:
			f.left, changed = appendTombstone(f.left, &f.raw), true
		default:
			changed = true
			continue
		}
		latest = max(latest, f.record.Timestamp)
		count++
	}
	if c.off != len(area) {
		return dst, 0, batchErrorf(CodeCorruptBatch, BatchHeaderBytes,
			"%d unexpected bytes after the last record", len(area)-c.off)
	}
	if !changed {
		return append(dst, b...), count, nil
	}
	dst, err = f.encode(dst, b, count, latest)
	return dst, count, err
}

// appendTombstone appends a record without its value and headers. The result is never longer than the
// original, so it can overwrite it.
func appendTombstone(dst []byte, r *rawRecord) []byte {
	// The attributes, the null value and the header count take one byte each.
	size := 3 + sizeVarint(r.timestampDelta) + sizeVarint(int64(r.offsetDelta)) + sizeNullable(r.key)
	dst = append(appendVarint(dst, int64(size)), 0)
	dst = appendVarint(appendVarint(dst, r.timestampDelta), int64(r.offsetDelta))
	dst = appendNullable(appendNullable(dst, r.key), nil)
	return appendVarint(dst, 0)
}

// encode appends the updated batch header and the kept records.
func (f *BatchFilter) encode(dst []byte, b Batch, count int, latest int64) ([]byte, error) {
	start := len(dst)
	dst = append(dst, b[:BatchHeaderBytes]...)
	codec := CodecNone
	if b.Codec() != CodecNone && count > 0 {
		packed, err := Compress(dst, b.Codec(), f.left)
		if err != nil {
			return dst[:start], err
		}
		if len(packed)-len(dst) < len(f.left) {
			dst, codec = packed, b.Codec()
		}
	}
	if codec == CodecNone {
		dst = append(dst[:start+BatchHeaderBytes], f.left...)
	}
	Batch(dst[start:]).finishFiltered(codec, count, latest)
	return dst, nil
}

// finishFiltered updates the header of a batch that has lost records.
func (b Batch) finishFiltered(codec Codec, count int, latest int64) {
	be := binary.BigEndian
	be.PutUint32(b[batchLengthAt:], uint32(len(b)-batchLengthUncounted))
	be.PutUint16(b[batchAttributesAt:], b.attributes()&^attributeCodecMask|uint16(codec))
	be.PutUint32(b[batchCountAt:], uint32(count))
	if count > 0 && b.TimestampType() == TimestampCreate {
		be.PutUint64(b[batchMaxTimestampAt:], uint64(latest))
	}
	be.PutUint32(b[batchCRCAt:], CRC(b[batchAttributesAt:]))
}

// AppendEmptyBatch appends an empty batch that advances a reader past the offsets [base, next). If
// the range is too large for one batch, the batch covers its end.
func AppendEmptyBatch(dst []byte, base, next int64, leaderEpoch int32) []byte {
	dst = append(dst, make([]byte, BatchHeaderBytes)...)
	b, be := Batch(dst[len(dst)-BatchHeaderBytes:]), binary.BigEndian
	base = max(base, next-math.MaxInt32)
	b.SetBaseOffset(base)
	be.PutUint32(b[batchLengthAt:], BatchHeaderBytes-batchLengthUncounted)
	b.SetLeaderEpoch(leaderEpoch)
	b[batchMagicAt] = batchMagic
	be.PutUint32(b[batchLastOffsetDeltaAt:], uint32(next-base-1))
	b.putProducer(ProducerIDNone, ProducerEpochNone, SequenceNone, false)
	be.PutUint32(b[batchCRCAt:], CRC(b[batchAttributesAt:]))
	return dst
}
