package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// positionFixture returns a log whose records are only on disk and whose indexes are not in memory.
func positionFixture(t *testing.T) (*fixture, *storeFixtureOwner) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.IdleNanos = 1e9
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 600 << 10}
	})
	o := r.serve(16)[0]
	for i := range 60 {
		o.append(1+i%3, []int{100, 5 << 10, 70 << 10, 20}[i%4])
		if i%5 != 0 {
			r.settle()
		}
	}
	r.settle()
	for range 4 {
		r.tick(2e9)
	}
	for _, g := range o.log.segments {
		r.store.indexes.drop(g)
	}
	if o.log.chunks.len() > 0 || len(o.log.segments) < 2 {
		t.Fatalf("%d chunks in memory, %d segments", o.log.chunks.len(), len(o.log.segments))
	}
	return r, o
}

// Reading a log sequentially from the start needs no index, whatever the read size. The index may
// be neither in memory nor on disk, and rebuilding it scans the whole segment.
func TestSequentialReadNeedsNoIndex(t *testing.T) {
	for _, step := range []int{1, 3000, 100 << 10, 1 << 20} {
		r, o := positionFixture(t)
		r.workers.full = true // no worker is free to load an index
		o.checkFrom(0, step)
		for _, g := range o.log.segments {
			if g.index != nil {
				t.Errorf("steps of %d: segment %d has got an index", step, g.header.Segment)
			}
		}
		if r.store.stats.ReadsDisk < 2 {
			t.Fatalf("%d reads from the disk", r.store.stats.ReadsDisk)
		}
	}
}

// A read reports the same corrupt range whether or not it starts from the index, so the records
// after that range stay readable.
func TestCorruptionFoundWithoutAnIndexHasItsRange(t *testing.T) {
	for _, header := range []bool{true, false} {
		ranges := make([]CorruptError, 0, 2)
		for _, on := range []bool{false, true} {
			r, o := positionFixture(t)
			g := o.log.segments[0]
			var sc format.Scanner
			f, err := r.fs.Open(g.path)
			if err != nil {
				t.Fatal(err)
			}
			if err := sc.Open(f, g.position, &g.header); err != nil {
				t.Fatal(err)
			}
			at, corrupted := int64(0), core.Offset(0)
			_ = sc.Scan(func(*format.FrameHeader, []byte) error {
				if sc.Frame.Kind == format.FrameData && sc.Frame.Bytes > 65<<10 &&
					sc.Frame.BaseOffset > 4 {
					at, corrupted = sc.Position, sc.Frame.BaseOffset
					return format.ErrStopScan
				}
				return nil
			})
			if corrupted == 0 || corrupted+4 > g.next {
				t.Fatalf("frame at offset %d is to be hurt, the segment ends at %d", corrupted, g.next)
			}
			if !header {
				at += format.FrameHeaderBytes + 10
			}
			b := make([]byte, 1)
			if _, err := f.ReadAt(b, at); err != nil {
				t.Fatal(err)
			}
			b[0] ^= 1
			if _, err := f.WriteAt(b, at); err != nil {
				t.Fatal(err)
			}
			f.Close()
			if on {
				if _, err := o.read(0, corrupted, 1000); err != nil { // from the cached position
					t.Fatal(err)
				}
			}
			_, err = o.readConfirmed(corrupted, o.log.EndOffset(), 1000)
			var corrupt *CorruptError
			if !errors.As(err, &corrupt) {
				t.Fatalf("reading what was hurt: %v", err)
			}
			ranges = append(ranges, *corrupt)
			if corrupt.Start != corrupted || corrupt.Next <= corrupted || corrupt.Next >= g.next {
				t.Errorf("hurt at %d, [%d, %d) is called damaged", corrupted, corrupt.Start,
					corrupt.Next)
			}
			if len(o.log.corruptRanges) != 1 {
				t.Errorf("damage was noted %d times", len(o.log.corruptRanges))
			}
		}
		if ranges[0].Start != ranges[1].Start || ranges[0].Next != ranges[1].Next {
			t.Errorf("header %v: [%d, %d) by the index, [%d, %d) without", header, ranges[0].Start,
				ranges[0].Next, ranges[1].Start, ranges[1].Next)
		}
	}
}

// A read never resumes from a cached position that a failed write rolled back.
func TestCachedPositionIsDroppedAfterARollback(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.IdleNanos = 1e9 })
	o := r.serve(16)[0]
	for range 3 {
		o.append(1, 70<<10)
		r.settle()
	}
	r.tick(2e9)
	r.tick(2e9)
	o.checkFrom(0, 1)
	g := o.log.active()
	if _, ok := r.store.positions.get(g, 2); !ok {
		t.Fatal("the read has left no trail")
	}
	r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*.log"})
	if err := o.tryAppend(1, 70<<10, core.DurabilitySync); err != nil {
		t.Fatal(err)
	}
	r.settle()
	if o.log.active() == g && !o.log.writing.rollWanted {
		t.Fatal("the segment goes on")
	}
	if _, ok := r.store.positions.get(g, 2); ok {
		t.Error("the trail of a segment that was cut is still followed")
	}
	o.check(0)
}

// Many readers scan many segments concurrently, and each keeps its cached position.
func TestReadersKeepTheirCachedPositions(t *testing.T) {
	const readers, steps = 64, 50
	var at positionCache
	var segments [readers]*segment
	for i := range segments {
		segments[i] = &segment{header: format.FileHeader{Partition: core.PartitionID(i + 1),
			Segment: 1}}
	}
	lost := 0
	for step := range steps {
		for i, g := range segments {
			if position, ok := at.get(g, core.Offset(step*10)); !ok {
				lost++
			} else if step > 0 && position != int64(step*1000+i) {
				t.Fatalf("reader %d finds position %d for step %d", i, position, step)
			}
			at.put(g, core.Offset(step*10+10), int64(step*1000+1000+i))
		}
	}
	if lost > 0 {
		t.Errorf("%d of %d places were forgotten", lost, readers*steps)
	}
}

func TestReadOfAFewRecordsStopsAtTheNextIndexEntry(t *testing.T) {
	const records, wanted = 1000, 10
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.IdleNanos = 1e9
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 16 << 20}
	})
	o := r.serve(16)[0]
	for range records {
		o.append(1, 1000)
		r.settle()
	}
	for range 4 {
		r.tick(2e9)
	}
	for from := core.Offset(0); from < records/2; from += 37 {
		read := &fixtureRead{Read: Read{Log: o.log, Offset: from, Limit: records, BytesMax: 256 << 10, RecordsMax: wanted}}
		read.Owner = read
		before := r.store.stats.ReadBytes
		if !r.store.Read(&read.Read) {
			r.until("the read", func() bool { return read.done })
		}
		bytes := r.store.stats.ReadBytes - before
		if read.Err != nil || read.Records != wanted || from > 0 && (bytes == 0 || bytes > 2*core.IndexIntervalBytes+3*core.DiskAlignment) {
			t.Errorf("from %d: got %d records and %v after reading %d bytes", from, read.Records, read.Err, bytes)
		}
		read.Release()
	}
}
