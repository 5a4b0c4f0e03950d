package formattest

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// SegmentWriter builds a segment file in the engine's on-disk layout.
type SegmentWriter struct {
	t         testing.TB
	Header    format.FileHeader
	Bytes     []byte
	Index     core.Index
	Next      core.Offset
	Term      core.Term
	Gen       core.Generation
	now       int64
	built     proto.BatchBuilder
	Positions []FramePosition // of the frames, marks included
}

type FramePosition struct {
	Position int64
	Header   format.FrameHeader
	Payload  []byte
}

func SegmentHeader(number core.SegmentNumber, base core.Offset,
	index core.Index) format.FileHeader {
	return format.FileHeader{
		Kind: format.FileSegment, DirectoryID: [16]byte{1, 2, 3}, Topic: core.TopicID{9, 8, 7},
		Partition: 17, Number: 3,
		Segment: number, BaseOffset: base, BaseIndex: index,
		Salt: 0x1122334455667788 + uint64(number),
	}
}

func NewSegmentWriter(t testing.TB, h format.FileHeader) *SegmentWriter {
	w := &SegmentWriter{t: t, Header: h, Index: h.BaseIndex - 1, Next: h.BaseOffset, Term: 1,
		Gen: 1,
		now: 1e18}
	w.Bytes = make([]byte, format.FileHeaderBytes)
	h.Put(w.Bytes)
	return w
}

// Write appends one segment write: a write mark, the frames that the run callback appends, and
// padding.
func (w *SegmentWriter) Write(durable core.Index, run func()) {
	w.Mark(durable)
	run()
	w.Pad()
}

// Mark appends a write mark.
func (w *SegmentWriter) Mark(durable core.Index) {
	mark := format.WriteMark{Partition: w.Header.Partition, Durable: durable, Next: w.Next,
		Term: w.Term, Generation: w.Gen,
		Salt: w.Header.Salt, Position: int64(len(w.Bytes))}
	b := make([]byte, format.FrameHeaderBytes)
	mark.Put(b)
	h, _ := format.ParseFrameHeader(b)
	w.Positions = append(w.Positions, FramePosition{int64(len(w.Bytes)), h, nil})
	w.Bytes = append(w.Bytes, b...)
}

func (w *SegmentWriter) Pad() {
	w.Bytes = append(w.Bytes, make([]byte,
		format.AlignUp(int64(len(w.Bytes)))-int64(len(w.Bytes)))...)
}

// Frame appends a frame of any kind.
func (w *SegmentWriter) Frame(kind format.FrameKind, span uint32, payload []byte) {
	w.Index++
	w.now += 1e9
	h := format.FrameHeader{Kind: kind, Partition: w.Header.Partition, Index: w.Index, Term: w.Term,
		Generation: w.Gen, BaseOffset: w.Next, Span: span, AppendTime: w.now}
	frame := FrameBytes(&h, payload)
	w.Positions = append(w.Positions, FramePosition{int64(len(w.Bytes)), h, payload})
	w.Bytes = append(w.Bytes, frame...)
	w.Next += core.Offset(span)
}

// Batch builds a batch with the given base offset.
func (w *SegmentWriter) Batch(base core.Offset, codec proto.Codec,
	records ...proto.Record) proto.Batch {
	w.built.Reset(codec)
	for i := range records {
		if err := w.built.Append(&records[i]); err != nil {
			w.t.Fatal(err)
		}
	}
	b, err := w.built.Build()
	if err != nil {
		w.t.Fatal(err)
	}
	b = append(proto.Batch(nil), b...)
	b.SetBaseOffset(int64(base))
	b.SetLeaderEpoch(int32(w.Term))
	return b
}

// Records appends a data frame with one batch that contains the given records.
func (w *SegmentWriter) Records(records ...proto.Record) {
	w.Frame(format.FrameData, uint32(len(records)), w.Batch(w.Next, proto.CodecNone, records...))
}

func Record(timestamp int64, key, value string) proto.Record {
	return proto.Record{Timestamp: timestamp, Key: []byte(key), Value: []byte(value)}
}

// SmallSegment has three writes of several frames, followed by preallocated zeros.
func SmallSegment(t testing.TB) *SegmentWriter {
	w := NewSegmentWriter(t, SegmentHeader(4, 100, 50))
	w.Write(49, func() {
		w.Records(Record(1000, "a", "one"), Record(1005, "b", "two"))
		w.Frame(format.FrameControl, 0, format.AppendLogStart(nil, 100))
		w.Records(Record(1002, "c", "three"))
	})
	w.Write(52, func() {
		w.Records(Record(1100, "a", string(make([]byte, 5000))))
		w.Records(Record(1050, "d", "four"))
	})
	w.Write(54, func() {
		w.Records(Record(1200, "e", "five"), Record(1201, "f", "six"), Record(1300, "a", "seven"))
	})
	w.Bytes = append(w.Bytes, make([]byte, 2*core.DiskAlignment)...)
	return w
}
