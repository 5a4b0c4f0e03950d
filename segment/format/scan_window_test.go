package format_test

import (
	"bytes"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

// sparseFile reports its written extents and records the ranges that were read.
type sparseFile struct {
	*bytes.Reader
	extents [][2]int64
	reads   [][2]int64
}

func (f *sparseFile) ReadAt(p []byte, at int64) (int, error) {
	f.reads = append(f.reads, [2]int64{at, at + int64(len(p))})
	return f.Reader.ReadAt(p, at)
}

func (f *sparseFile) Extent(at int64) (start, end int64, err error) {
	for _, e := range f.extents {
		if at < e[1] {
			return max(at, e[0]), e[1], nil
		}
	}
	return f.Size(), f.Size(), nil
}

func TestWindowDoesNotReadPastWrittenData(t *testing.T) {
	const size, written = 8 << 20, 100 << 10
	f := &sparseFile{Reader: bytes.NewReader(make([]byte, size)), extents: [][2]int64{{0, written}}}
	var w format.ScanWindow
	w.Reset(f, size)
	for at := int64(0); at < written+2*core.DiskAlignment; at += core.DiskAlignment {
		if b, _ := w.View(at, core.DiskAlignment); len(b) != core.DiskAlignment {
			t.Fatalf("%d bytes at %d", len(b), at)
		}
	}
	for _, r := range f.reads {
		if asked := r[1]-r[0] <= core.DiskAlignment; r[1] > written && !asked {
			t.Errorf("[%d, %d) was read, nothing was written behind %d", r[0], r[1], written)
		}
	}
	if len(f.reads) > 4 {
		t.Errorf("%d reads for 100 KiB and two blocks", len(f.reads))
	}
}

// If the file system misreports a hole, the only cost is extra reads.
func TestWindowReadsTheRequestedRange(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	f := &sparseFile{Reader: bytes.NewReader(content),
		extents: [][2]int64{{0, 8 << 10}, {512 << 10, 516 << 10}}}
	var w format.ScanWindow
	w.Reset(f, int64(len(content)))
	for at := 0; at < len(content); {
		n := min(3000+at/7, len(content)-at)
		if b, _ := w.View(int64(at), n); !bytes.Equal(b, content[at:at+n]) {
			t.Fatalf("%d bytes at %d are not what the file holds", n, at)
		}
		at += n
	}
}

// A sliding window keeps the part of a frame that it has already read.
func TestWindowReadsEachByteOnce(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789abcdef"), 1<<18)
	f := &sparseFile{Reader: bytes.NewReader(content),
		extents: [][2]int64{{0, int64(len(content))}}}
	var w format.ScanWindow
	w.Reset(f, int64(len(content)))
	for at := 0; at < len(content); {
		n := min(300<<10, len(content)-at)
		if b, _ := w.View(int64(at), n); !bytes.Equal(b, content[at:at+n]) {
			t.Fatalf("%d bytes at %d are not what the file holds", n, at)
		}
		at += n
	}
	read := int64(0)
	for _, r := range f.reads {
		read += r[1] - r[0]
	}
	if read != int64(len(content)) {
		t.Errorf("%d bytes were read of %d", read, len(content))
	}
}

// The search for writes after the last one skips preallocated space. Reading it would make it look
// written, and the next startup would then read all of it.
func TestScanSkipsPreallocatedSpace(t *testing.T) {
	s := formattest.SmallSegment(t)
	size := int64(len(s.Bytes) + 16<<20)
	f := &sparseFile{Reader: bytes.NewReader(append(bytes.Clone(s.Bytes), make([]byte, 16<<20)...)),
		extents: [][2]int64{{0, int64(len(s.Bytes))}}}
	for range 3 {
		f.reads = nil
		got := formattest.ScanAll(t, &format.Scanner{}, f, size, &s.Header, nil)
		if err := formattest.SamePositions(got.Frames, s.Positions); err != nil || got.Err != nil ||
			got.Torn {
			t.Fatal(err, got.Err, got.Torn)
		}
		end := int64(0)
		for _, r := range f.reads {
			end = max(end, r[1])
		}
		if most := int64(len(s.Bytes)) + 128<<10; end > most {
			t.Fatalf("the scan read up to %d, nothing was written behind %d", end, len(s.Bytes))
		}
		f.extents[0][1] = max(f.extents[0][1], end) // what was read counts as written
	}
}
