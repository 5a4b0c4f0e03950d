package formattest

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// JournalWriter builds a journal file in the engine's on-disk layout.
type JournalWriter struct {
	Header    format.FileHeader
	Bytes     []byte
	Sequence  uint64 // of the next group
	Flags     format.GroupFlags
	Positions []GroupPosition
}

type GroupPosition struct {
	Position int64
	Header   format.GroupHeader
	Body     []byte
}

func JournalHeader(generation uint32) format.FileHeader {
	return format.FileHeader{Kind: format.FileJournal, DirectoryID: [16]byte{1, 2, 3}, Layout: 2,
		Shard: 1, FileNumber: 7,
		FileGeneration: generation, Salt: 0xabcdef00 + uint64(generation)}
}

func NewJournalWriter(h format.FileHeader, first uint64) *JournalWriter {
	w := &JournalWriter{Header: h, Sequence: first, Bytes: make([]byte, format.FileHeaderBytes)}
	h.Put(w.Bytes)
	return w
}

// Group appends a journal group (one write to the journal) that contains n control frames.
func (w *JournalWriter) Group(synced uint64, n int) {
	var body []byte
	for i := range n {
		body = append(body, FrameBytes(&format.FrameHeader{Kind: format.FrameControl,
			Partition: core.PartitionID(16 + i), Index: core.Index(w.Sequence),
			Term: 1, Generation: 1, AppendTime: 1e18}, format.AppendLogStart(nil,
			core.Offset(i)))...)
	}
	w.Frames(synced, body)
}

// Frames appends a journal group whose body is the given encoded frames.
func (w *JournalWriter) Frames(synced uint64, body []byte) {
	h := format.GroupHeader{Flags: w.Flags, Shard: w.Header.Shard, Layout: w.Header.Layout,
		FileGeneration: w.Header.FileGeneration,
		Sequence:       w.Sequence, Synced: synced, Bytes: uint32(len(body)),
		BodyCRC: proto.CRC(body),
		Salt:    w.Header.Salt}
	w.Positions = append(w.Positions, GroupPosition{int64(len(w.Bytes)), h, body})
	b := make([]byte, format.GroupHeaderBytes)
	h.Put(b)
	w.Bytes = append(append(w.Bytes, b...), body...)
	w.Bytes = append(w.Bytes, make([]byte,
		format.AlignUp(int64(len(w.Bytes)))-int64(len(w.Bytes)))...)
	w.Sequence++
}

// Over returns the contents of a recycled journal file: this writer's bytes, followed by the part
// of the old file that they did not overwrite.
func (w *JournalWriter) Over(old []byte) []byte {
	b := append([]byte(nil), w.Bytes...)
	if len(old) > len(b) {
		b = append(b, old[len(b):]...)
	}
	return b
}

// FrameBytes encodes a frame and computes its payload checksum.
func FrameBytes(h *format.FrameHeader, payload []byte) []byte {
	h.Bytes, h.PayloadCRC = uint32(len(payload)), proto.CRC(payload)
	b := make([]byte, format.FrameHeaderBytes)
	h.Put(b)
	return append(b, payload...)
}
