package segment

import (
	"bytes"
	"encoding/binary"
	"path"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

// dataDir is a healthy data directory: meta/, one shard whose journal fills two files, and one
// partition with two segments, indexes, state files and a tail that exists only in the journal.
type dataDir struct {
	files    *formattest.Dir
	dir      string // the partition's
	logs     []*formattest.SegmentWriter
	journals []*formattest.JournalWriter
}

func (d *dataDir) stem(i int) string {
	h := &d.logs[i].Header
	return path.Join(d.dir, format.SegmentName(h.BaseOffset, h.Segment))
}

func newDataDir(t testing.TB) *dataDir {
	d := &dataDir{files: formattest.NewDir()}
	h := formattest.SegmentHeader(4, 0, 1)
	d.dir = format.PartitionDir(h.Topic, h.Number)
	first := formattest.NewSegmentWriter(t, h)
	first.Write(0, func() {
		first.Records(formattest.Record(10, "a", "one"), formattest.Record(12, "b", "two"))
		first.Frame(format.FrameNoop, 0, nil)
	})
	first.Write(2, func() {
		b := first.Batch(first.Next, proto.CodecLZ4,
			formattest.Record(30, "c", strings.Repeat("three ", 60)),
			formattest.Record(20, "d", strings.Repeat("four ", 60)))
		b.SetProducer(900, 2, 40)
		first.Frame(format.FrameData, 2, b)
	})
	second := formattest.NewSegmentWriter(t, formattest.SegmentHeader(5, first.Next, first.Index+1))
	second.Term, second.Gen = 2, 2
	second.Write(3, func() { second.Records(formattest.Record(40, "e", "five")) })
	second.Write(4, func() { second.Records(formattest.Record(41, "f", "six")) })
	second.Bytes = append(second.Bytes, make([]byte, 2*core.DiskAlignment)...)
	d.logs = []*formattest.SegmentWriter{first, second}

	// The journal holds entries that are also in the second segment, one newer entry, and a
	// checkpoint.
	one := formattest.NewJournalWriter(formattest.JournalHeader(1), 8)
	one.Header.Layout, one.Header.Shard, one.Header.FileNumber = 1, 0, 1
	one.Header.Put(one.Bytes)
	tail := formattest.NewSegmentWriter(t, formattest.SegmentHeader(5, second.Next, second.Index+1))
	tail.Term, tail.Gen = 2, 2
	tail.Records(formattest.Record(42, "g", "seven"))
	one.Frames(7, formattest.FrameBytes(&format.FrameHeader{Kind: format.FrameGeneration,
		Partition: 17,
		Index:     4, Term: 2, Generation: 2}, nil))
	one.Frames(8,
		second.Bytes[second.Positions[1].Position:second.Positions[1].Position+format.FrameHeaderBytes+int64(second.Positions[1].Header.Bytes)])
	two := formattest.NewJournalWriter(formattest.JournalHeader(1), one.Sequence)
	two.Header.Layout, two.Header.Shard, two.Header.FileNumber, two.Header.Salt = 1, 0, 2, 777
	two.Header.Put(two.Bytes)
	checkpoint := format.AppendCheckpoint(nil,
		&format.Checkpoint{Partition: 17, Term: 2, Generation: 2, GenerationStart: 4, Durable: 4,
			Sealed: format.SealedPoint{Segment: 4, Position: int64(len(first.Bytes)), Index: 3,
				NextOffset: first.Next}})
	two.Frames(9, formattest.FrameBytes(&format.FrameHeader{Kind: format.FrameCheckpoint,
		Bytes: uint32(len(checkpoint)), PayloadCRC: proto.CRC(checkpoint)}, checkpoint))
	two.Frames(10, tail.Bytes[format.FileHeaderBytes:])
	two.Bytes = append(two.Bytes, make([]byte, 2*core.DiskAlignment)...)
	d.journals = []*formattest.JournalWriter{one, two}

	layout := format.Layout{Number: 1,
		Journals: [][]format.JournalFile{{{Number: 1, Bytes: int64(len(one.Bytes))},
			{Number: 2, Bytes: int64(len(two.Bytes))}}}}
	d.files.Put(format.LayoutPath, format.MakeMetaFile(h.DirectoryID, 1, layout.Body()))
	meta := make([]byte, format.FileHeaderBytes)
	(&format.FileHeader{Kind: format.FileMeta, DirectoryID: h.DirectoryID}).Put(meta)
	meta = append(meta, "a cluster id 016"...)
	d.files.Put("meta/identity", binary.BigEndian.AppendUint32(meta,
		proto.CRC(meta[format.FileHeaderBytes:])))
	for i, j := range d.journals {
		d.files.Put(format.JournalPath(1, 0, uint32(i+1)), j.Bytes)
	}
	for i, w := range d.logs {
		d.files.Put(d.stem(i)+format.LogExtension, w.Bytes)
		var s format.Scanner
		got := formattest.ScanAll(t, &s, bytes.NewReader(w.Bytes), int64(len(w.Bytes)), &w.Header,
			nil)
		x := format.NewIndex(0, 1)
		if err := s.Open(bytes.NewReader(w.Bytes), int64(len(w.Bytes)), &w.Header); err != nil {
			t.Fatal(err)
		}
		if err := format.RebuildIndex(&s, x); err != nil {
			t.Fatal(err)
		}
		d.files.Put(d.stem(i)+format.IndexExtension, format.AppendIndexFile(nil, &w.Header, x))
		state := &format.State{Index: w.Header.BaseIndex - 1, Term: 1, Generation: 1,
			Segment: w.Header.Segment, Position: format.FileHeaderBytes,
			NextOffset: w.Header.BaseOffset}
		if i == 1 {
			state = &format.State{Index: w.Index, Term: 2, Generation: 2, Segment: 5,
				Position: got.End, NextOffset: w.Next,
				Epochs: format.EpochTable{Starts: []format.EpochStart{{Term: 1, Index: 1},
					{Term: 2, Index: 4, Offset: first.Next}}}, Owner: []byte("owner")}
		}
		d.files.Put(d.stem(i)+format.StateExtension, format.AppendStateFile(nil, &w.Header, state))
	}
	return d
}
