package compact

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

const testRetention = 1000

// flakyReads fails count reads after the first skip ones, or garbles them.
type flakyReads struct {
	core.FS
	skip, count int
	garble      bool
	hits        int
}

type flakyFile struct {
	core.File
	fs *flakyReads
}

func (f *flakyReads) OpenRead(name string) (core.File, error) { return f.wrap(f.FS.OpenRead(name)) }
func (f *flakyReads) Create(name string) (core.File, error)   { return f.wrap(f.FS.Create(name)) }

func (f *flakyReads) wrap(file core.File, err error) (core.File, error) {
	return flakyFile{file, f}, err
}

func (f flakyFile) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	if f.fs.skip--; f.fs.skip >= 0 || f.fs.hits == f.fs.count {
		return n, err
	}
	if f.fs.hits++; !f.fs.garble {
		return 0, syscall.EIO
	}
	b[2*format.FrameHeaderBytes] ^= 1
	return n, err
}

// newPass returns a pass over all segments that has not run yet.
func (l *keyedLog) newPass(segmentBytes int64) *Pass {
	c := &Pass{Files: l.files, Clock: l.clock, Dir: formattest.PartitionDir, Segments: slices.Clone(l.segments),
		NumberNext: l.next, SegmentBytes: segmentBytes, MapBytes: 1 << 20, TombstoneRetention: testRetention}
	l.next += core.SegmentNumber(len(l.segments))
	return c
}

// complete runs a pass and swaps its outputs in.
func (l *keyedLog) complete(c *Pass) *Pass {
	l.t.Helper()
	if c.Run(); c.Err != nil {
		l.t.Fatal(c.Err)
	}
	l.swap(c, 1<<30)
	l.reopen()
	return c
}

// writes adds a segment with one write, and so one block, for each record.
func (l *keyedLog) writes(records ...proto.Record) {
	l.segment(func(w *formattest.SegmentWriter) {
		for _, r := range records {
			w.Write(w.Index, func() { l.frame(w, proto.CodecNone, -1, []proto.Record{r}) })
		}
	})
}

func value(key, v string) proto.Record  { return formattest.Record(1, key, v) }
func tombstone(key string) proto.Record { return proto.Record{Timestamp: 1, Key: []byte(key)} }

// deletionsLog returns a log whose middle segment deletes an earlier key, and has a key that a later one deletes.
func deletionsLog(t *testing.T) *keyedLog {
	l := newKeyedLog(t)
	l.writes(value("a", "old"), value("early", "v"), value("b", "v"))
	l.writes(value("late", "v"), tombstone("early"), value("c", "v"))
	l.writes(value("a", "new"), tombstone("late"), value("d", "v"))
	return l
}

// wantOnlyLiveKeys lets the tombstones of deletionsLog expire, and checks what is left after each pass.
func (l *keyedLog) wantOnlyLiveKeys(when string) {
	l.t.Helper()
	var got []string
	for range 4 {
		l.complete(l.newPass(1))
		l.clock.now += testRetention
		records, _, err := l.read()
		if err != nil {
			l.t.Fatalf("%s: %v", when, err)
		}
		live := map[string]bool{}
		got = nil
		for _, r := range records {
			got, live[string(r.Key)] = append(got, fmt.Sprintf("%s=%s", r.Key, r.Value)), r.Value != nil
		}
		if live["early"] || live["late"] {
			l.t.Fatalf("%s: a deleted key is back in %v", when, got)
		}
	}
	if want := []string{"b=v", "c=v", "a=new", "d=v"}; !slices.Equal(got, want) {
		l.t.Fatalf("%s: got %v, want %v", when, got, want)
	}
}

func TestCompactionAtEveryFailure(t *testing.T) {
	t.Run("power cut", func(t *testing.T) {
		for step := 1; ; step++ {
			l := deletionsLog(t)
			l.files.FailAt = step
			c := l.newPass(1)
			if c.Run(); c.Err == nil {
				l.swap(c, step-l.files.Steps-1)
				if l.files.Steps < step-20 {
					return // the swap has ended long before
				}
			} else if !errors.Is(c.Err, formattest.ErrPowerCut) || len(c.Outputs) != 0 {
				t.Fatalf("step %d: got %v and %d outputs, want the injected error and none", step, c.Err, len(c.Outputs))
			}
			l.files = l.files.Cut()
			l.reopen()
			if err := l.check(0, testRetention, false); err != nil {
				t.Fatalf("step %d: %v", step, err)
			}
			l.wantOnlyLiveKeys(fmt.Sprint("step ", step))
		}
	})
	for _, fault := range []flakyReads{{count: 1}, {count: 2}, {count: 3}, {count: 16}, {count: -1}, {count: 1, garble: true}} {
		t.Run(fmt.Sprintf("%d reads, garbled %t", fault.count, fault.garble), func(t *testing.T) {
			for skip := 0; ; skip++ {
				l, files := deletionsLog(t), fault
				files.FS, files.skip = l.files, skip
				c := l.newPass(1)
				c.Files = &files
				if c.Run(); files.hits == 0 {
					if skip < 20 || c.Err != nil {
						t.Fatalf("the pass took %d reads and returned %v", skip, c.Err)
					}
					return
				}
				if !fault.garble && len(c.Skipped) > 0 {
					t.Fatalf("read %d: the pass took segments %v for corrupt", skip, c.Skipped)
				}
				l.swap(c, 1<<30)
				l.reopen()
				l.wantOnlyLiveKeys(fmt.Sprint("read ", skip))
			}
		})
	}
}

// skipOnce completes a pass during which a segment looks corrupt. Release 0.8 did the same after a read error.
func (l *keyedLog) skipOnce(i int) {
	l.t.Helper()
	file, c := l.files.Get(l.t, l.segments[i].path(formattest.PartitionDir)), l.newPass(1)
	const at = format.FileHeaderBytes + 2*format.FrameHeaderBytes
	file[at] ^= 1
	if c.Run(); c.Err != nil || len(c.Skipped) != 1 || c.CleanNext != l.offset {
		l.t.Fatalf("the pass skipped %v, reached offset %d and returned %v", c.Skipped, c.CleanNext, c.Err)
	}
	file[at] ^= 1
	l.swap(c, 1<<30)
	l.reopen()
}

func TestASkippedSegmentThatRecoversBringsNoKeyBack(t *testing.T) {
	l := deletionsLog(t)
	l.skipOnce(1)
	l.clock.now += testRetention
	if c := l.complete(l.newPass(1)); !c.StartedOver {
		t.Error("the pass has trusted the clean point")
	}
	if err := l.check(l.offset, testRetention, true); err != nil { // the tombstones' retention starts again
		t.Error(err)
	}
	l.wantOnlyLiveKeys("after the segment has recovered")
}

// A repair may drop the tombstones below CompactionBounds.Applied.
func TestBoundsCoverNoTombstoneThatASkippedSegmentHasMissed(t *testing.T) {
	for skipped := range 3 {
		l := deletionsLog(t)
		l.skipOnce(skipped)
		l.writes(value("e", "v"))
		l.complete(l.newPass(1))
		if applied := l.segments[3].Header.Bounds.Applied; applied != l.offset {
			t.Fatalf("segment %d: the pass has applied offset %d, want %d", skipped, applied, l.offset)
		}
		records, _, err := l.read()
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range records {
			if key := string(r.Key); r.Value != nil && (key == "early" || key == "late") {
				t.Errorf("segment %d: the bounds cover the tombstone of %q, but its value remains", skipped, key)
			}
		}
		if l.writes(value("f", "v")); l.complete(l.newPass(1)).StartedOver {
			t.Errorf("segment %d: compaction has started over twice", skipped)
		}
	}
}

func TestTombstonesAreCheckedInRoundsIfTheyExceedTheMemory(t *testing.T) {
	l := newKeyedLog(t)
	l.writes(value("last", "v"))
	var many []proto.Record
	for i := range 3 * keySlotsMin {
		many = append(many, tombstone(fmt.Sprint(i)))
	}
	l.segment(func(w *formattest.SegmentWriter) {
		w.Write(w.Index, func() { l.frame(w, proto.CodecNone, -1, append(many, tombstone("last"))) })
	})
	l.skipOnce(0)
	l.clock.now += testRetention
	c := l.newPass(1)
	if c.MapBytes = 1; !l.complete(c).StartedOver {
		t.Error("the pass has missed the older value of the last tombstone")
	}
}

// abortedBatch appends an aborted batch with one record, its marker, and a marker that ends nothing.
func (l *keyedLog) abortedBatch(w *formattest.SegmentWriter) {
	producer := core.TransactionalProducer(0, 1)
	b := w.Batch(w.Next, proto.CodecNone, value("aborted", "v"))
	b.SetProducer(int64(producer), 0, 0)
	start := len(w.Bytes)
	w.Frame(format.FrameData, 1, b)
	h := w.Positions[len(w.Positions)-1].Header
	h.Flags |= format.FrameTransactional
	copy(w.Bytes[start:], formattest.FrameBytes(&h, b))
	abort := format.Marker{Stable: w.Next, GapStart: w.Next - 1,
		Aborted: []format.AbortedRange{{Producer: producer, First: w.Next - 1, Next: w.Next}}}
	w.Frame(format.FrameMarker, 0, abort.Append(nil))
	w.Frame(format.FrameMarker, 0, (&format.Marker{Commit: true, Stable: w.Next, GapStart: w.Next}).Append(nil))
}

func TestASkippedSegmentThatRecoversCommitsNoAbortedBatch(t *testing.T) {
	l := newKeyedLog(t)
	l.segment(func(w *formattest.SegmentWriter) { w.Write(w.Index, func() { l.abortedBatch(w) }) })
	l.writes(value("a", "v"))
	l.skipOnce(0)
	c := l.newPass(1)
	c.Transactions = &Transactions{CompleteFrom: 1}
	l.complete(c)
	if records, _, err := l.read(); err != nil || len(records) != 1 {
		t.Errorf("got %d records and error %v, want only the one that was not aborted", len(records), err)
	}
}
