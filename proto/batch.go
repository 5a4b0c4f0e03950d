package proto

import (
	"encoding/binary"
	"fmt"
)

// Byte offsets of the fields of a record batch. The layout is Kafka's RecordBatch v2, drawn in
// doc.go.
const (
	batchBaseOffsetAt      = 0
	batchLengthAt          = 8
	batchLeaderEpochAt     = 12
	batchMagicAt           = 16
	batchCRCAt             = 17
	batchAttributesAt      = 21
	batchLastOffsetDeltaAt = 23
	batchBaseTimestampAt   = 27
	batchMaxTimestampAt    = 35
	batchProducerIDAt      = 43
	batchProducerEpochAt   = 51
	batchBaseSequenceAt    = 53
	batchCountAt           = 57

	// BatchHeaderBytes is the size of a batch header.
	BatchHeaderBytes = 61

	// BatchCoveredHeaderBytes is the number of header bytes that the checksum covers, starting at
	// the attributes.
	BatchCoveredHeaderBytes = BatchHeaderBytes - batchAttributesAt

	// batchLengthUncounted is the size of the base offset and length fields, which the length
	// excludes.
	batchLengthUncounted = batchLengthAt + 4

	batchMagic = 2

	// recordBytesMin is the smallest record: a length, attributes, two deltas, two lengths and a
	// count, a byte each.
	recordBytesMin = 7
)

// Attributes of a batch.
const (
	attributeCodecMask     = 0x07
	attributeAppendTime    = 0x08 // every record has the batch's max timestamp
	attributeTransactional = 0x10
	attributeControl       = 0x20
	attributeUnknownMask   = ^uint16(attributeCodecMask | attributeAppendTime | attributeTransactional | attributeControl)
)

// The producer fields of a batch from a non-idempotent producer.
const (
	ProducerIDNone    int64 = -1
	ProducerEpochNone int16 = -1
	SequenceNone      int32 = -1
)

// TimestampType identifies the clock that a batch's timestamps come from.
type TimestampType uint8

const (
	TimestampCreate TimestampType = 0 // each record has the producer's time
	TimestampAppend TimestampType = 1 // all records have the broker's time at append
)

// Batch is a complete record batch, as stored and sent.
//
// Invariant: it came from NextBatch, ParseBatch or a BatchBuilder, so len(b) >= BatchHeaderBytes
// and the length field matches len(b). Its records and checksum are not necessarily validated.
type Batch []byte

// BatchError describes why a batch is invalid.
type BatchError struct {
	Code    Code // CORRUPT_BATCH, UNSUPPORTED_COMPRESSION, INVALID_TIMESTAMP or BATCH_TOO_LARGE
	Record  int  // zero-based index of the invalid record, or -1 for the whole batch
	Offset  int  // bytes from the start of the batch, or of the decompressed records
	Problem string
}

func (e *BatchError) Error() string {
	if e.Record >= 0 {
		return fmt.Sprintf("record %d of the batch, at byte %d: %s", e.Record, e.Offset, e.Problem)
	}
	return fmt.Sprintf("batch at byte %d: %s", e.Offset, e.Problem)
}

// Unwrap returns the error code that the broker responds with.
func (e *BatchError) Unwrap() error { return e.Code }

func batchErrorf(code Code, at int, format string, args ...any) *BatchError {
	return &BatchError{Code: code, Record: -1, Offset: at, Problem: fmt.Sprintf(format, args...)}
}

// BatchBytes returns the size of the batch at the start of b according to its length field, or
// false if b is shorter than 12 bytes. For invalid input, the size may be less than
// BatchHeaderBytes.
func BatchBytes(b []byte) (int64, bool) {
	if len(b) < batchLengthUncounted {
		return 0, false
	}
	return int64(int32(binary.BigEndian.Uint32(b[batchLengthAt:]))) + batchLengthUncounted, true
}

// NextBatch splits the first batch off b, which contains consecutive batches. It checks the header
// like ValidateStoredHeader, but not the checksum or the records.
func NextBatch(b []byte) (batch Batch, rest []byte, err error) {
	n, ok := BatchBytes(b)
	if !ok || n < BatchHeaderBytes || n > int64(len(b)) {
		return nil, nil, batchErrorf(CodeCorruptBatch, 0, "the batch is truncated after %d bytes",
			len(b))
	}
	if err := ValidateStoredHeader(b, int(n)); err != nil {
		return nil, nil, err
	}
	return Batch(b[:n:n]), b[n:], nil
}

// ParseBatch parses b as exactly one batch. It checks the header like ValidateStoredHeader.
func ParseBatch(b []byte) (Batch, error) {
	batch, rest, err := NextBatch(b)
	if err == nil && len(rest) > 0 {
		return nil, batchErrorf(CodeCorruptBatch, len(batch), "%d unexpected bytes after the batch", len(rest))
	}
	return batch, err
}

// BaseOffset returns the offset of the first record, even if compaction has removed it.
func (b Batch) BaseOffset() int64 { return int64(binary.BigEndian.Uint64(b[batchBaseOffsetAt:])) }

// LastOffset returns the offset of the last record, even if compaction has removed it.
func (b Batch) LastOffset() int64 { return b.BaseOffset() + int64(b.LastOffsetDelta()) }

// NextOffset returns LastOffset plus one.
func (b Batch) NextOffset() int64 { return b.LastOffset() + 1 }

// LeaderEpoch returns the epoch of the leader that appended the batch.
func (b Batch) LeaderEpoch() int32 { return int32(binary.BigEndian.Uint32(b[batchLeaderEpochAt:])) }

// StoredCRC returns the batch's checksum field, which covers everything from the attributes on.
func (b Batch) StoredCRC() uint32 { return binary.BigEndian.Uint32(b[batchCRCAt:]) }

func (b Batch) attributes() uint16 { return binary.BigEndian.Uint16(b[batchAttributesAt:]) }

// Codec returns the compression of the records.
func (b Batch) Codec() Codec { return Codec(b.attributes() & attributeCodecMask) }

// TimestampType returns the source of the batch's timestamps.
func (b Batch) TimestampType() TimestampType {
	if b.attributes()&attributeAppendTime != 0 {
		return TimestampAppend
	}
	return TimestampCreate
}

// LastOffsetDelta returns LastOffset minus BaseOffset.
func (b Batch) LastOffsetDelta() int32 {
	return int32(binary.BigEndian.Uint32(b[batchLastOffsetDeltaAt:]))
}

// BaseTimestamp returns the time that timestamp deltas are relative to, in Unix milliseconds.
func (b Batch) BaseTimestamp() int64 {
	return int64(binary.BigEndian.Uint64(b[batchBaseTimestampAt:]))
}

// MaxTimestamp returns the highest record timestamp in Unix milliseconds. With TimestampAppend, it
// is the timestamp of every record.
func (b Batch) MaxTimestamp() int64 {
	return int64(binary.BigEndian.Uint64(b[batchMaxTimestampAt:]))
}

// ProducerID returns the ID of the idempotent producer, or ProducerIDNone.
func (b Batch) ProducerID() int64 {
	id := int64(binary.BigEndian.Uint64(b[batchProducerIDAt:]))
	if id>>56 == storedMark {
		return id - storedMark<<56 - 1
	}
	return id
}

// ProducerEpoch returns the producer's epoch, or ProducerEpochNone.
func (b Batch) ProducerEpoch() int16 {
	return int16(binary.BigEndian.Uint16(b[batchProducerEpochAt:]))
}

// BaseSequence returns the sequence of the first record, or SequenceNone.
func (b Batch) BaseSequence() int32 {
	return int32(binary.BigEndian.Uint32(b[batchBaseSequenceAt:]))
}

// LastSequence returns the sequence of the last record, or SequenceNone. Sequences wrap from 2^31-1
// to 0.
func (b Batch) LastSequence() int32 {
	if b.ProducerID() == ProducerIDNone {
		return SequenceNone
	}
	return SequenceAdd(b.BaseSequence(), b.LastOffsetDelta())
}

// Count returns the number of records. A compacted batch may have fewer records than offsets.
func (b Batch) Count() int32 { return int32(binary.BigEndian.Uint32(b[batchCountAt:])) }

// Records returns the raw bytes of the records, which may be compressed.
func (b Batch) Records() []byte { return b[BatchHeaderBytes:] }

// SetBaseOffset sets the base offset. The checksum does not cover it.
func (b Batch) SetBaseOffset(offset int64) {
	binary.BigEndian.PutUint64(b[batchBaseOffsetAt:], uint64(offset))
}

// SetLeaderEpoch sets the leader epoch. The checksum does not cover it.
func (b Batch) SetLeaderEpoch(epoch int32) {
	binary.BigEndian.PutUint32(b[batchLeaderEpochAt:], uint32(epoch))
}

// SetAppendTime gives every record the broker's timestamp by setting the timestamp type and max
// timestamp. It updates the checksum, which must be valid, without reading the records.
func (b Batch) SetAppendTime(ms int64) {
	records := b.RecordsCRC()
	binary.BigEndian.PutUint16(b[batchAttributesAt:], b.attributes()|attributeAppendTime)
	binary.BigEndian.PutUint64(b[batchMaxTimestampAt:], uint64(ms))
	b.setCRC(records)
}

// SetProducer sets the producer ID, epoch and base sequence. It updates the checksum, which must be
// valid, without reading the records.
func (b Batch) SetProducer(id int64, epoch int16, baseSequence int32) {
	records := b.RecordsCRC()
	b.putProducer(id, epoch, baseSequence, b.marked())
	b.setCRC(records)
}

func (b Batch) coveredHeader() []byte { return b[batchAttributesAt:BatchHeaderBytes] }

// setCRC sets the batch's checksum, computed from the header and the checksum of the records.
func (b Batch) setCRC(records uint32) {
	crc := CRCCombine(CRC(b.coveredHeader()), records, len(b)-BatchHeaderBytes)
	binary.BigEndian.PutUint32(b[batchCRCAt:], crc)
}

// RecordsCRC returns the checksum of the records alone, derived from the stored checksum.
func (b Batch) RecordsCRC() uint32 {
	return b.StoredCRC() ^ crcShift(CRC(b.coveredHeader()), len(b)-BatchHeaderBytes)
}

// WholeCRC returns the checksum of the entire batch, derived from the stored checksum. Storage
// combines these into frame checksums.
func (b Batch) WholeCRC() uint32 {
	return CRCCombine(CRC(b[:batchAttributesAt]), b.StoredCRC(), len(b)-batchAttributesAt)
}

// SequenceAdd returns the sequence n records after s. Sequences wrap from 2^31-1 to 0.
func SequenceAdd(s, n int32) int32 {
	return int32((uint32(s) + uint32(n)) & 0x7fffffff)
}
