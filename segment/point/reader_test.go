package point_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

const (
	partition core.PartitionID = 7
	epoch     core.Term        = 2
)

var (
	topic = &core.Topic{Name: "orders", ID: core.TopicID{0xa}}
	name  = object.PointName{Epoch: epoch, Index: 2}
)

// frame returns a data frame with one record.
func frame(t testing.TB, offset core.Offset) []byte {
	var b proto.BatchBuilder
	b.Reset(proto.CodecNone)
	if err := b.Append(&proto.Record{Timestamp: 1000, Value: []byte("order")}); err != nil {
		t.Fatal(err)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	batch.SetBaseOffset(int64(offset))
	return formattest.FrameBytes(&format.FrameHeader{Kind: format.FrameData, Partition: partition,
		Index: core.Index(offset + 1), Term: epoch, BaseOffset: offset, Span: 1,
		Bytes: uint32(len(batch)), PayloadCRC: proto.CRC(batch)}, batch)
}

// sample returns a restore point with offset 1, and its object with offset 0.
func sample(t testing.TB, offloads bool) (piece *transfer.Piece, data []byte) {
	b := object.Builder{Partition: partition, BlockBytes: 1024, Buffers: [][]byte{make([]byte, 2*object.HeaderBytes)}}
	if h, payload, err := format.ParseFrame(frame(t, 0)); err != nil || !b.Add(&h, payload, nil) {
		t.Fatalf("the frame doesn't fit in the object, and the error is %v", err)
	}
	entry, buffers := b.Finish("0123456789abcdef0123456789abcdef", epoch, 0xabc)
	manifest := &object.Manifest{Offloads: offloads}
	manifest.Add(entry, 1, object.Paging{Partition: partition, Entries: 64})
	owner := append(object.AppendPointManifest(make([]byte, 2), manifest), topic.ID[:]...)
	return &transfer.Piece{First: transfer.Point{Index: 2, Offset: 1}, Compacted: true, Frames: frame(t, 1),
		State: &format.State{Index: 2, NextOffset: 2, Owner: owner,
			Epochs: format.EpochTable{Starts: []format.EpochStart{{Term: epoch, Index: 1}}}}}, slices.Concat(buffers...)
}

// install writes a restore point as a copy, and reads data for each of its objects.
func install(b, data []byte) error {
	r, err := point.NewReader(topic, partition, name, b)
	if err != nil {
		return err
	}
	w := transfer.Writer{Files: mem.New(), Dir: "copies/7", SegmentBytes: 1 << 20,
		Header: format.FileHeader{Partition: partition}}
	for r.Next() != nil {
		piece, err := r.Read(data)
		if err == nil && piece != nil {
			err = w.Write(piece)
		}
		if err != nil {
			return err
		}
	}
	if err := w.Write(r.Last()); err != nil {
		return err
	}
	return w.Finish(r.State())
}

func TestObjectsAreReadUnlessTheLogOffloadsThem(t *testing.T) {
	piece, data := sample(t, false)
	if err := install(piece.Append(nil), data); err != nil {
		t.Fatal(err)
	}
	if err := install(piece.Append(nil), data[:len(data)-1]); !errors.Is(err, object.ErrCorrupt) {
		t.Fatalf("a truncated object returns %v, want ErrCorrupt", err)
	}
	piece, _ = sample(t, true)
	if err := install(piece.Append(nil), nil); err != nil {
		t.Fatal(err)
	}
}

// Any restore point is either installed, or reported as unusable so that nobody downloads it again.
func FuzzReader(f *testing.F) {
	var data []byte
	for _, offloads := range []bool{true, false} {
		var piece *transfer.Piece
		piece, data = sample(f, offloads)
		b := piece.Append(nil)
		f.Add(b[:len(b)-4])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		b = binary.BigEndian.AppendUint32(bytes.Clone(b), proto.CRC(b))
		if err := install(b, data); err != nil && !point.Unusable(err) {
			t.Fatalf("the error doesn't mark the restore point as unusable: %v", err)
		}
	})
}
