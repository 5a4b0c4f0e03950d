package format

import (
	"errors"
	"hash/crc32"

	"github.com/pulsemq/pulsemq/core"
)

// Every segment write starts with a write mark, so the scanner searches for one after corrupt data.
// A long write may have more marks between its frames, at any position, so the loss from a corrupt
// frame header ends at the next mark. Record batches are opaque client data and may contain a copy
// of a segment file, including marks and frames with valid checksums. Each mark is therefore sealed
// with its file's random salt and its own position. A mark that is forged, copied from another file
// or written to the wrong position does not match.

// ErrMarkSeal reports a write mark that was made for another file or position.
var ErrMarkSeal = errors.New("the header of a segment write belongs to another file or position")

// WriteMark is the decoded form of a FrameWriteMark. It has no payload.
type WriteMark struct {
	Partition core.PartitionID
	// Durable is the highest index of the partition known durable when the write was issued.
	Durable core.Index
	// Next is the offset after the frame at Durable. In a segment written by compaction or a log
	// copy, it is the base offset of the frame after the mark.
	Next core.Offset
	// Term and Generation are the log's term and generation at the time the write was issued.
	Term       core.Term
	Generation core.Generation
	// Salt comes from the segment's file header. Position is the mark's position in the file.
	Salt     uint64
	Position int64
}

// Put encodes the mark into the first FrameHeaderBytes of b.
func (m *WriteMark) Put(b []byte) {
	h := FrameHeader{
		Kind: FrameWriteMark, Partition: m.Partition, Index: m.Durable, BaseOffset: m.Next,
		Term: m.Term, Generation: m.Generation, AppendTime: MarkSeal(m.Salt, m.Position),
		PayloadCRC: crc32.Checksum(nil, Castagnoli),
	}
	h.Put(b)
}

// MarkSeal returns a mark's seal. It is stored in the append time field, which marks don't use.
func MarkSeal(salt uint64, position int64) int64 {
	// Positions are far below 2^56, so two positions of a file never share a seal.
	return int64(salt ^ uint64(position)*0x9e3779b97f4a7c15)
}

// CheckMark checks that a mark belongs at this position in this file.
func CheckMark(h *FrameHeader, salt uint64, position int64) error {
	if h.Bytes != 0 || h.Span != 0 || h.AppendTime != MarkSeal(salt, position) {
		return ErrMarkSeal
	}
	return nil
}
