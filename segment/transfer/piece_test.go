package transfer

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

func lastPiece(frames []byte) *Piece {
	return &Piece{First: Point{5, 6}, Compacted: true, Frames: frames, State: &format.State{
		Index: 7, NextOffset: 9, LogStart: 8, Owner: []byte{0xbb},
		Epochs: format.EpochTable{Starts: []format.EpochStart{{Term: 2, Index: 3, Offset: 4}}}}}
}

// Nodes of different releases exchange these bytes.
func TestPieceVector(t *testing.T) {
	const want = "03" + "0000000000000005" + "0000000000000006" + "00000001aa" +
		"0000000000000007" + "0000000000000009" + "0000000000000008" +
		"00000001" + "00000002" + "0000000000000003" + "0000000000000004" + "bb"
	b := lastPiece([]byte{0xaa}).Append(nil)
	if got := hex.EncodeToString(b[:len(b)-4]); got != want {
		t.Fatalf("got %s", got)
	}
	for i := range b {
		b[i] ^= 1
		if _, err := ParsePiece(b); err == nil {
			t.Errorf("byte %d has changed unnoticed", i)
		}
		b[i] ^= 1
	}
}

func TestPieceWithCompactionBoundsVector(t *testing.T) {
	const want = "11" + "0000000000000005" + "0000000000000006" + "00000001aa" + "0000000000000009" + "0000000000000007"
	p := Piece{First: Point{5, 6}, Compacted: true, Frames: []byte{0xaa}, Bounds: format.CompactionBounds{Applied: 9, Dropped: 7}}
	b := p.Append(nil)
	if got := hex.EncodeToString(b[:len(b)-4]); got != want {
		t.Fatalf("got %s", got)
	}
	if got, err := ParsePiece(b); err != nil || got.Bounds != p.Bounds {
		t.Fatalf("parsed %+v, %v", got, err)
	}
}

func TestPieceWithAKnownTrimVector(t *testing.T) {
	const want = "43" + "0000000000000005" + "0000000000000006" + "00000001aa" +
		"0000000000000007" + "0000000000000009" + "0000000000000008" + "0000000000000002" +
		"00000001" + "00000002" + "0000000000000003" + "0000000000000004" + "bb"
	p := lastPiece([]byte{0xaa})
	p.State.KnownTrim = 2
	b := p.Append(nil)
	if got := hex.EncodeToString(b[:len(b)-4]); got != want {
		t.Fatalf("got %s", got)
	}
	if got, err := ParsePiece(b); err != nil || got.State.KnownTrim != 2 {
		t.Fatalf("parsed %+v, %v", got, err)
	}
	p.State.KnownTrim = p.State.LogStart + 1
	if _, err := ParsePiece(p.Append(nil)); err == nil {
		t.Error("a trim past the log start was accepted")
	}
}

// The source compacts its log between sending two pieces. The second piece then starts with a
// merged, empty entry whose offsets overlap the first piece.
func TestMergedFrameOverlapsThePieceBefore(t *testing.T) {
	d := Writer{Files: mem.New(), Dir: "copies/1", SegmentBytes: 1 << 20}
	h := format.FrameHeader{Kind: format.FrameData, Index: 5, BaseOffset: 6, Span: 1}
	if err := d.Write(&Piece{First: Point{5, 6}, Frames: h.Append(nil, nil)}); err != nil {
		t.Fatal(err)
	}
	h.Index, h.Span = 7, 3
	err := d.Write(&Piece{Compacted: true, Frames: h.Append(nil, nil)})
	if g := d.last().Header; err != nil || d.Next != (Point{8, 9}) || len(d.Gaps) > 0 ||
		g.BaseIndex != 6 || g.BaseOffset != 7 || g.ReplacesNext != 8 {
		t.Fatalf("%v: next %+v, gaps %+v, %+v", err, d.Next, d.Gaps, g)
	}
}

func FuzzPiece(f *testing.F) {
	h := format.FrameHeader{Kind: format.FrameData, Index: 7, BaseOffset: 6, Span: 3}
	b := lastPiece(h.Append(nil, nil)).Append(nil)
	f.Add(b[:len(b)-4])
	f.Fuzz(func(t *testing.T, b []byte) {
		b = binary.BigEndian.AppendUint32(bytes.Clone(b), proto.CRC(b))
		p, err := ParsePiece(b)
		if err != nil {
			return
		}
		if !bytes.Equal(p.Append(nil), b) {
			t.Fatal("it is encoded differently")
		}
		d := Writer{Files: mem.New(), Dir: "copies/1"}
		if d.Write(p) == nil && p.State != nil {
			_ = d.Finish(p.State) // may fail or succeed, but must not panic
		}
	})
}
