package proto

import (
	"encoding/binary"
	"math"
)

// A mirror copies batches from another cluster. They arrive in the form in which that cluster stored
// them, so compaction may have removed some of their records.

// attributeDeleteHorizon marks a batch whose base timestamp is the time at which Kafka's compaction
// may remove its tombstones. The timestamp deltas are still relative to the base timestamp.
const attributeDeleteHorizon = 0x40

// IsTransactional reports whether a batch from Kafka belongs to a transaction.
func (b Batch) IsTransactional() bool { return b.attributes()&attributeTransactional != 0 }

// IsControl reports whether a batch from Kafka contains a transaction marker instead of messages.
func (b Batch) IsControl() bool { return b.attributes()&attributeControl != 0 }

// MakePlain removes the parts of the header that have a meaning only in the cluster that stored the
// batch: its producer, its transaction and its delete horizon. Message attributes stay in effect.
// It updates the checksum, which must be valid, without reading the records.
func (b Batch) MakePlain() {
	records := b.RecordsCRC()
	binary.BigEndian.PutUint16(b[batchAttributesAt:],
		b.attributes()&^(attributeTransactional|attributeDeleteHorizon))
	b.putProducer(ProducerIDNone, ProducerEpochNone, SequenceNone, b.marked())
	b.setCRC(records)
}

// AppendRange appends a batch that has the offsets [base, next) of b, and their records. The range
// must be within b and must not be empty. Nothing is appended if the records are invalid or exceed
// recordBytesMax bytes.
func (b Batch) AppendRange(dst []byte, base, next int64, recordBytesMax int) ([]byte, error) {
	area := b.Records()
	if b.Codec() != CodecNone && b.Count() > 0 {
		var err error
		if area, err = Decompress(nil, b.Codec(), area, recordBytesMax); err != nil {
			return dst, err
		}
	}
	if _, err := b.scanMirrored(area, 0); err != nil {
		return dst, err
	}
	var f BatchFilter
	var r rawRecord
	skip, last := int32(base-b.BaseOffset()), int32(next-1-b.BaseOffset())
	count, latest := 0, int64(0)
	for c := (recordCursor{b: area}); c.off < len(area); {
		from := c.off
		if c.next(&r); r.offsetDelta < skip || r.offsetDelta > last {
			continue
		}
		f.left = appendWithDeltas(f.left, area[from:c.off], r.timestampDelta, r.offsetDelta-skip)
		count, latest = count+1, max(latest, b.BaseTimestamp()+r.timestampDelta)
	}
	header := [BatchHeaderBytes]byte(b)
	Batch(header[:]).SetBaseOffset(base)
	binary.BigEndian.PutUint32(header[batchLastOffsetDeltaAt:], uint32(last-skip))
	return f.encode(dst, header[:], count, latest)
}

// ValidateMirroredHeader is ValidateHeader for the batch of a MIRROR request.
func ValidateMirroredHeader(b []byte, batchBytes int) error {
	if err := ValidateStoredHeader(b, batchBytes); err != nil {
		return err
	}
	switch h := Batch(b); {
	case h.ProducerID() != ProducerIDNone:
		return batchErrorf(CodeCorruptBatch, batchProducerIDAt,
			"the producer ID is %d, but a mirrored batch must have none (-1)", h.ProducerID())
	case h.LastOffsetDelta() == math.MaxInt32:
		return batchErrorf(CodeCorruptBatch, batchLastOffsetDeltaAt,
			"a batch may span at most %d offsets", math.MaxInt32)
	case h.BaseOffset() < 0 || h.BaseOffset() > math.MaxInt64/2:
		return batchErrorf(CodeCorruptBatch, batchBaseOffsetAt,
			"the base offset is %d, but it must be from 0 to %d", h.BaseOffset(), int64(math.MaxInt64/2))
	case h.Count() == 0 && (batchBytes != BatchHeaderBytes || h.Codec() != CodecNone):
		return batchErrorf(CodeCorruptBatch, batchCountAt,
			"a batch without records must be an uncompressed header")
	}
	return nil
}

// ValidateMirroredRecords is ValidateRecords for the batch of a MIRROR request. It allows gaps
// between the offsets, and a max timestamp that is later than those of all records.
func (b Batch) ValidateMirroredRecords() error {
	if b.Codec() != CodecNone {
		return b.ValidateRecords()
	}
	latest, err := b.scanMirrored(b.Records(), BatchHeaderBytes)
	if err == nil && latest > b.MaxTimestamp() {
		return batchErrorf(CodeInvalidTimestamp, batchMaxTimestampAt,
			"the max timestamp is %d, but the highest record timestamp is %d", b.MaxTimestamp(),
			latest)
	}
	return err
}

// scanMirrored is scanRecords for a batch that may have gaps between its offsets.
func (b Batch) scanMirrored(records []byte, at int) (latest int64, err error) {
	c, previous := recordCursor{b: records}, int32(-1)
	var r rawRecord
	for i := range int(b.Count()) {
		if problem := c.next(&r); problem != problemNone {
			return 0, &BatchError{Code: CodeCorruptBatch, Record: i, Offset: at + c.off,
				Problem: problem.String()}
		}
		if r.offsetDelta <= previous || r.offsetDelta > b.LastOffsetDelta() {
			return 0, &BatchError{Code: CodeCorruptBatch, Record: i, Offset: at + c.off,
				Problem: "offset deltas must increase and stay within the batch"}
		}
		previous = r.offsetDelta
		if b.TimestampType() == TimestampAppend {
			continue // readers ignore the record's own timestamp
		}
		timestamp := b.BaseTimestamp() + r.timestampDelta
		if timestamp < NoTimestamp {
			return 0, &BatchError{Code: CodeInvalidTimestamp, Record: i, Offset: at + c.off,
				Problem: "the timestamp must not be negative, except for -1 (no timestamp)"}
		}
		latest = max(latest, timestamp)
	}
	if c.off != len(records) {
		return 0, batchErrorf(CodeCorruptBatch, at+c.off, "%d unexpected bytes after the last record",
			len(records)-c.off)
	}
	return latest, nil
}
