package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/pulsemq/pulsemq/core"
)

// FrameKind identifies the type of a frame's payload. Numbers are never reused.
type FrameKind uint8

const (
	// FrameData holds one or more whole record batches of one partition.
	FrameData FrameKind = 1
	// FrameNoop is the empty entry with which a leader opens its term.
	FrameNoop FrameKind = 2
	// FrameMembership is the first entry of a leader's epoch in a replicated log, and lists the
	// voters. See AppendOpening.
	FrameMembership FrameKind = 3
	// FrameState changes a partition's derived state. The kind of partition determines the payload:
	// offsets and leases, groups, or scheduled messages.
	FrameState FrameKind = 4
	// FrameControl changes the log itself. The only such change is a move of the log start.
	FrameControl FrameKind = 5
	// FrameGeneration records the log index at which a new generation begins. The generation is a
	// counter that rises when indexes may be reused, for example after a truncation. This frame is
	// not replicated.
	FrameGeneration FrameKind = 6
	// FrameWriteMark is the first frame of every write to a segment. Its index is the partition's
	// highest log index that was known to be durable when the write was issued. It is not
	// replicated.
	FrameWriteMark FrameKind = 7
	// FrameCheckpoint holds checkpoint entries for many partitions. It appears only in the journal
	// and is not replicated.
	FrameCheckpoint FrameKind = 8

	// FrameMarker ends a transaction's work in a partition, and takes no offsets. See Marker. It
	// needs core.LevelTransactions.
	FrameMarker FrameKind = 17
	// FrameManifest replaces the list of a tiered partition's objects in the bucket, and takes no
	// offsets. Its payload is an object.Manifest. It needs core.LevelTiering.
	FrameManifest FrameKind = 18

	// 16 and 19 are reserved for scheduled data and encryption.
)

var frameKindNames = map[FrameKind]string{
	FrameData:       "data",
	FrameNoop:       "noop",
	FrameMembership: "membership",
	FrameState:      "cursor",
	FrameControl:    "control",
	FrameGeneration: "generation",
	FrameWriteMark:  "write-mark",
	FrameCheckpoint: "checkpoint",
	FrameMarker:     "marker",
	FrameManifest:   "manifest",
}

// String returns the kind's name as the dump tool prints it.
func (k FrameKind) String() string {
	if name, ok := frameKindNames[k]; ok {
		return name
	}
	return fmt.Sprintf("kind-%d", uint8(k))
}

// FrameTransactional is the flag of a data frame whose batches belong to transactions if their
// producer IDs are in the transactional range. In any other frame, such a batch is a plain one from
// release 0.1 or 0.2, which stored any ID, or a committed one that compaction has rewritten. The flag
// needs core.LevelTransactions.
const FrameTransactional uint16 = 1

const (
	// FrameHeaderBytes is the size of a frame's header.
	FrameHeaderBytes = 64

	FrameMagic   uint32 = 0x504d5146 // "PMQF"
	frameVersion uint8  = 1
)

// Castagnoli is the CRC table for every checksum in this package.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

var (
	// ErrFrameShort reports bytes that end before the frame does.
	ErrFrameShort = errors.New("log entry: truncated")
	// ErrFrameMagic reports bytes that are not a frame (zeros, padding or garbage).
	ErrFrameMagic = errors.New("log entry: wrong magic number")
	// ErrFrameHeader reports a header whose checksum does not match.
	ErrFrameHeader = errors.New("log entry: header checksum mismatch")
	// ErrFramePayload reports a payload whose checksum does not match.
	ErrFramePayload = errors.New("log entry: payload checksum mismatch")
	// ErrFrameUnknown reports a valid header with a version, kind or flag that this build does not
	// know. Recovery of that partition stops there and reports it.
	ErrFrameUnknown = errors.New("log entry: unknown version, kind or flag")
)

// FrameHeader is the decoded header of a frame.
type FrameHeader struct {
	Kind       FrameKind
	Flags      uint16 // 0 or FrameTransactional
	PayloadCRC uint32 // Castagnoli over the payload
	Partition  core.PartitionID
	Index      core.Index
	Term       core.Term
	Generation core.Generation
	BaseOffset core.Offset // of the first record; for other kinds the next offset at that point
	Span       uint32      // number of offsets; only data frames have any
	Bytes      uint32      // payload bytes
	AppendTime int64       // wall clock, nanoseconds since the Unix epoch

	// These fields are not stored. Recovery sets AfterGap on the first frame that it replays after
	// missing entries. It also sets AfterLoss, unless it was compaction that removed them.
	AfterGap, AfterLoss bool
}

// Next is the offset after the frame.
func (h *FrameHeader) Next() core.Offset { return h.BaseOffset + core.Offset(h.Span) }

// Put encodes the header, with its checksum, into the first 64 bytes of b.
func (h *FrameHeader) Put(b []byte) {
	_ = b[FrameHeaderBytes-1]
	binary.BigEndian.PutUint32(b[0:], FrameMagic)
	b[4] = frameVersion
	b[5] = uint8(h.Kind)
	binary.BigEndian.PutUint16(b[6:], h.Flags)
	binary.BigEndian.PutUint32(b[12:], h.PayloadCRC)
	binary.BigEndian.PutUint64(b[16:], uint64(h.Partition))
	binary.BigEndian.PutUint64(b[24:], uint64(h.Index))
	binary.BigEndian.PutUint32(b[32:], uint32(h.Term))
	binary.BigEndian.PutUint32(b[36:], uint32(h.Generation))
	binary.BigEndian.PutUint64(b[40:], uint64(h.BaseOffset))
	binary.BigEndian.PutUint32(b[48:], h.Span)
	binary.BigEndian.PutUint32(b[52:], h.Bytes)
	binary.BigEndian.PutUint64(b[56:], uint64(h.AppendTime))
	binary.BigEndian.PutUint32(b[8:], FrameHeaderCRC(b))
}

// Append appends the frame with this header and a payload to b.
func (h *FrameHeader) Append(b, payload []byte) []byte {
	b = append(b, ZeroBlock[:FrameHeaderBytes]...)
	h.Put(b[len(b)-FrameHeaderBytes:])
	return append(b, payload...)
}

// NextOffsetOf returns the offset after the last record of a frame that is known to be intact.
func NextOffsetOf(frame []byte) core.Offset {
	return core.Offset(binary.BigEndian.Uint64(frame[40:])) +
		core.Offset(binary.BigEndian.Uint32(frame[48:]))
}

// FrameHeaderCRC returns the checksum of a header, excluding the checksum field.
func FrameHeaderCRC(b []byte) uint32 {
	crc := crc32.Update(0, Castagnoli, b[:8])
	return crc32.Update(crc, Castagnoli, b[12:FrameHeaderBytes])
}

// DecodeFrameHeader decodes a header without verifying it. The header must have been built by this
// process or verified before.
func DecodeFrameHeader(b []byte) FrameHeader {
	_ = b[FrameHeaderBytes-1]
	return FrameHeader{
		Kind:       FrameKind(b[5]),
		Flags:      binary.BigEndian.Uint16(b[6:]),
		PayloadCRC: binary.BigEndian.Uint32(b[12:]),
		Partition:  core.PartitionID(binary.BigEndian.Uint64(b[16:])),
		Index:      core.Index(binary.BigEndian.Uint64(b[24:])),
		Term:       core.Term(binary.BigEndian.Uint32(b[32:])),
		Generation: core.Generation(binary.BigEndian.Uint32(b[36:])),
		BaseOffset: core.Offset(binary.BigEndian.Uint64(b[40:])),
		Span:       binary.BigEndian.Uint32(b[48:]),
		Bytes:      binary.BigEndian.Uint32(b[52:]),
		AppendTime: int64(binary.BigEndian.Uint64(b[56:])),
	}
}

// ParseFrameHeader decodes and verifies a header. With ErrFrameUnknown the
// header's fields are filled in as far as version 1 defines them.
func ParseFrameHeader(b []byte) (FrameHeader, error) {
	var h FrameHeader
	if len(b) < FrameHeaderBytes {
		return h, ErrFrameShort
	}
	if binary.BigEndian.Uint32(b) != FrameMagic {
		return h, ErrFrameMagic
	}
	if binary.BigEndian.Uint32(b[8:]) != FrameHeaderCRC(b) {
		return h, ErrFrameHeader
	}
	h = DecodeFrameHeader(b)
	if b[4] != frameVersion || h.Flags&^FrameTransactional != 0 ||
		(h.Kind < FrameData || h.Kind > FrameCheckpoint) && h.Kind != FrameMarker && h.Kind != FrameManifest {
		return h, ErrFrameUnknown
	}
	return h, nil
}

// ParseFrame decodes the frame at the start of b and verifies both checksums.
// The payload is a view into b.
func ParseFrame(b []byte) (FrameHeader, []byte, error) {
	h, err := ParseFrameHeader(b)
	if err != nil {
		return h, nil, err
	}
	if uint64(len(b)) < FrameHeaderBytes+uint64(h.Bytes) {
		return h, nil, ErrFrameShort
	}
	payload := b[FrameHeaderBytes : FrameHeaderBytes+int(h.Bytes)]
	if crc32.Checksum(payload, Castagnoli) != h.PayloadCRC {
		return h, nil, ErrFramePayload
	}
	return h, payload, nil
}
