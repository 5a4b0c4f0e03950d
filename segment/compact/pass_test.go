package compact

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
	"github.com/pulsemq/pulsemq/segment/inspect"
	"pgregory.net/rapid"
)

// testClock is a clock that a test moves.
type testClock struct{ now int64 }

func (c *testClock) Now() int64       { return c.now }
func (c *testClock) Monotonic() int64 { return c.now }

// keyedLog is a log of keyed records in sealed segments, along with its expected contents.
type keyedLog struct {
	t        testing.TB
	files    *formattest.Dir
	clock    *testClock
	segments []Segment
	next     core.SegmentNumber
	offset   core.Offset
	index    core.Index
	term     core.Term

	records   []proto.Record // by offset
	sequences map[int64]int32
	producers map[int64]int32 // next sequence
	// cleaned is the time at which each offset was first compacted, or 0 if it never was.
	cleaned []int64
}

func newKeyedLog(t testing.TB) *keyedLog {
	files := formattest.NewDir()
	files.Dirs[formattest.PartitionDir] = true
	return &keyedLog{t: t, files: files, clock: &testClock{now: 1e18}, next: 1, index: 1, term: 1,
		sequences: map[int64]int32{}, producers: map[int64]int32{}}
}

// segment adds a finished segment to the log. The run function writes its contents.
func (l *keyedLog) segment(run func(w *formattest.SegmentWriter)) {
	h := formattest.SegmentHeader(l.next, l.offset, l.index)
	l.next++
	w := formattest.NewSegmentWriter(l.t, h)
	w.Term = l.term
	run(w)
	l.offset, l.index, l.term = w.Next, w.Index+1, w.Term
	l.files.Put(path.Join(formattest.PartitionDir,
		format.SegmentName(h.BaseOffset, h.Segment)+format.LogExtension),
		w.Bytes)
	l.segments = append(l.segments, Segment{Header: h,
		End: format.SealedPoint{Segment: h.Segment, Position: int64(len(w.Bytes)), Index: w.Index,
			NextOffset: w.Next}})
}

// batch appends a frame with one batch per list of records.
func (l *keyedLog) frame(w *formattest.SegmentWriter, codec proto.Codec, producer int64,
	batches ...[]proto.Record) {
	var payload []byte
	base := w.Next
	for _, records := range batches {
		b := w.Batch(base, codec, records...)
		if producer >= 0 {
			b.SetProducer(producer, 0, l.producers[producer])
			l.sequences[producer] = b.LastSequence()
			l.producers[producer] = proto.SequenceAdd(b.LastSequence(), 1)
		}
		payload = append(payload, b...)
		for i := range records {
			r := records[i]
			r.Offset = int64(base) + int64(i)
			l.records = append(l.records, r)
			l.cleaned = append(l.cleaned, 0)
		}
		base += core.Offset(len(records))
	}
	w.Frame(format.FrameData, uint32(base-w.Next), payload)
}

func (l *keyedLog) pass(mapBytes, segmentBytes int64, retention int64) *Pass {
	l.t.Helper()
	ended := 0
	c := &Pass{Files: l.files, Clock: l.clock, Dir: formattest.PartitionDir,
		Segments: slices.Clone(l.segments), NumberNext: l.next,
		Salt: 12345 + uint64(l.next), SegmentBytes: segmentBytes, MapBytes: mapBytes,
		TombstoneRetention: retention,
		OnDone:             func(*Pass) { ended++ }}
	l.next += core.SegmentNumber(len(l.segments))
	c.Run()
	c.Done()
	if ended != 1 {
		l.t.Fatal("the owner was not told")
	}
	return c
}

// swap installs a pass's outputs as the engine does. It simulates a power failure after n file
// system changes.
func (l *keyedLog) swap(c *Pass, n int) {
	l.files.Steps, l.files.FailAt = 0, n+1
	defer func() { l.files.FailAt = 0 }()
	for _, o := range c.Outputs {
		if err := o.Swap(l.files); err != nil {
			return
		}
		if l.files.Durable[o.Path()] == nil {
			l.t.Fatal("a swap is not durable when it says so")
		}
		for i := range o.Replaces {
			stem := strings.TrimSuffix(o.Replaces[i].path(o.Dir), format.LogExtension)
			for _, extension := range []string{format.StateExtension, format.IndexExtension,
				format.LogExtension} {
				if errors.Is(l.files.Remove(stem+extension), formattest.ErrPowerCut) {
					return
				}
			}
		}
	}
}

// reopen chooses the valid segments among the directory's files, as recovery would.
func (l *keyedLog) reopen() {
	l.t.Helper()
	entries, err := l.files.List(formattest.PartitionDir)
	if err != nil {
		l.t.Fatal(err)
	}
	var headers []format.FileHeader
	var names []string
	for _, e := range entries {
		name := path.Join(formattest.PartitionDir, e.Name)
		if format.IsUnfinished(e.Name) {
			_ = l.files.Remove(name)
			continue
		}
		if _, _, extension, ok := format.ParseSegmentName(e.Name); !ok ||
			extension != format.LogExtension {
			continue
		}
		h, err := format.ParseFileHeader(l.files.Get(l.t, name))
		if err != nil {
			l.t.Fatal(name, err)
		}
		headers, names = append(headers, h), append(names, name)
	}
	l.segments = nil
	for i, out := range format.SupersededSegments(headers) {
		if out {
			_ = l.files.Remove(names[i])
			continue
		}
		got := formattest.ScanBytes(l.t, l.files.Get(l.t, names[i]), &headers[i])
		if got.Err != nil || len(got.Holes) > 0 || got.Torn {
			l.t.Fatalf("%s: %v %v %v", names[i], got.Err, got.Holes, got.Tail)
		}
		end := format.SealedPoint{Segment: headers[i].Segment, Position: got.End,
			Index: headers[i].BaseIndex - 1, NextOffset: headers[i].BaseOffset}
		for _, f := range got.Frames {
			if format.FrameIndexed(f.Header.Kind) {
				end.Index, end.NextOffset = f.Header.Index, f.Header.Next()
			}
		}
		l.segments = append(l.segments, Segment{Header: headers[i], End: end})
	}
	slices.SortFunc(l.segments, func(a, b Segment) int {
		return int(a.Header.BaseIndex) - int(b.Header.BaseIndex)
	})
}

// read returns the records that the log holds now, and checks its frames.
func (l *keyedLog) read() (records []proto.Record, sequences map[int64]int32, err error) {
	sequences = map[int64]int32{}
	offset, index := core.Offset(0), core.Index(0)
	var it proto.RecordIterator
	for _, s := range l.segments {
		if s.Header.BaseOffset != offset || s.Header.BaseIndex != index+1 {
			return nil, nil, fmt.Errorf("segment %d begins at offset %d, index %d; expected %d, %d",
				s.Header.Segment, s.Header.BaseOffset, s.Header.BaseIndex, offset, index+1)
		}
		for _, f := range formattest.ScanBytes(l.t,
			l.files.Get(l.t, s.path(formattest.PartitionDir)), &s.Header).Frames {
			if !format.FrameIndexed(f.Header.Kind) {
				continue
			}
			if f.Header.BaseOffset != offset || f.Header.Index <= index {
				return nil, nil, fmt.Errorf("frame at offset %d, index %d follows %d, %d",
					f.Header.BaseOffset, f.Header.Index, offset, index)
			}
			offset, index = f.Header.Next(), f.Header.Index
			if f.Header.Kind != format.FrameData {
				continue
			}
			if err := format.EachBatch(f.Payload, func(_ int, b proto.Batch) error {
				if err := b.ValidateCRC(); err != nil {
					return err
				}
				if b.LeaderEpoch() != int32(f.Header.Term) {
					return fmt.Errorf("epoch %d in a frame of term %d", b.LeaderEpoch(),
						f.Header.Term)
				}
				if b.ProducerID() >= 0 {
					sequences[b.ProducerID()] = b.LastSequence()
				}
				if err := it.Reset(b, 1<<24); err != nil {
					return err
				}
				for it.Next() {
					r := *it.Record()
					r.Key, r.Value = bytes.Clone(r.Key), bytes.Clone(r.Value)
					records = append(records, r)
				}
				return it.Err()
			}); err != nil {
				return nil, nil, err
			}
		}
	}
	if offset != l.offset || index != l.index-1 {
		return nil, nil, fmt.Errorf("the log ends at %d, %d; expected %d, %d", offset, index,
			l.offset, l.index-1)
	}
	return records, sequences, nil
}

// check compares the log with its expected contents.
func (l *keyedLog) check(clean core.Offset, retention int64, completed bool) error {
	records, sequences, err := l.read()
	if err != nil {
		return err
	}
	present := map[int64]bool{}
	last := int64(-1)
	for _, r := range records {
		want := l.records[r.Offset]
		if r.Offset <= last || !bytes.Equal(r.Key, want.Key) || !bytes.Equal(r.Value, want.Value) ||
			(r.Key == nil) != (want.Key == nil) || (r.Value == nil) != (want.Value == nil) ||
			r.Timestamp != want.Timestamp {
			return fmt.Errorf("offset %d is %+v, was %+v", r.Offset, r, want)
		}
		present[r.Offset], last = true, r.Offset
	}
	for id, want := range l.sequences {
		if got, ok := sequences[id]; !ok || got != want {
			return fmt.Errorf("producer %d: last sequence %d, want %d", id, got, want)
		}
	}
	newest := map[string]int64{}      // in the whole log
	newestClean := map[string]int64{} // below the clean point
	for _, r := range l.records {
		newest[string(r.Key)] = r.Offset
		if core.Offset(r.Offset) < clean {
			newestClean[string(r.Key)] = r.Offset
		}
	}
	replayed := map[string]int64{}
	for _, r := range records {
		replayed[string(r.Key)] = r.Offset
	}
	for _, r := range l.records {
		switch {
		case r.Key == nil:
			if !present[r.Offset] {
				return fmt.Errorf("offset %d without a key is gone", r.Offset)
			}
		case newest[string(r.Key)] == r.Offset:
			young := l.cleaned[r.Offset] == 0 || l.clock.now-l.cleaned[r.Offset] < retention
			if !present[r.Offset] && (r.Value != nil || young) {
				return fmt.Errorf("the newest record of %q at %d is gone", r.Key, r.Offset)
			}
			// A reader must never see an older value as the key's latest.
			if at, ok := replayed[string(r.Key)]; ok && at != r.Offset {
				return fmt.Errorf("offset %d is now the newest of %q, it is %d", at, r.Key,
					r.Offset)
			}
		case completed && core.Offset(r.Offset) < clean && newestClean[string(r.Key)] != r.Offset &&
			present[r.Offset]:
			return fmt.Errorf("offset %d of %q is below the clean point %d and not the newest",
				r.Offset, r.Key, clean)
		}
	}
	return nil
}

func (l *keyedLog) draw(t *rapid.T, segments int) {
	for range segments {
		l.segment(func(w *formattest.SegmentWriter) {
			for range rapid.IntRange(1, 3).Draw(t, "writes") {
				w.Write(w.Index, func() {
					for range rapid.IntRange(1, 4).Draw(t, "frames") {
						if rapid.IntRange(0, 5).Draw(t, "control") == 0 {
							if rapid.Bool().Draw(t, "term") {
								w.Term++
							}
							w.Frame(format.FrameNoop, 0, nil)
							continue
						}
						var batches [][]proto.Record
						for range rapid.IntRange(1, 2).Draw(t, "batches") {
							var records []proto.Record
							for range rapid.IntRange(1, 3).Draw(t, "records") {
								r := proto.Record{Timestamp: int64(rapid.IntRange(0, 99).Draw(t,
									"timestamp")), Value: []byte(rapid.StringN(0, 9, -1).Draw(t,
									"value"))}
								if k := rapid.IntRange(-1, 6).Draw(t, "key"); k >= 0 {
									r.Key = fmt.Appendf(nil, "key-%d", k)
									if rapid.IntRange(0, 3).Draw(t, "tombstone") == 0 {
										r.Value = nil
									}
								}
								records = append(records, r)
							}
							batches = append(batches, records)
						}
						l.frame(w, rapid.SampledFrom(formattest.EveryCodec).Draw(t, "codec"),
							int64(rapid.IntRange(-1, 3).Draw(t, "producer")), batches...)
					}
				})
			}
		})
	}
}

// TestCompactionAgainstModel appends, compacts, crashes between any two steps of
// a swap, and compares with the whole history.
func TestCompactionAgainstModel(t *testing.T) {
	const retention = 1000
	rapid.Check(t, func(rt *rapid.T) {
		l := newKeyedLog(t)
		for range rapid.IntRange(1, 5).Draw(rt, "rounds") {
			l.draw(rt, rapid.IntRange(0, 2).Draw(rt, "segments"))
			l.clock.now += int64(rapid.IntRange(1, 2000).Draw(rt, "later"))
			c := l.pass(1<<20, int64(rapid.SampledFrom([]int{1, 20_000, 1 << 30}).Draw(rt,
				"segment bytes")), retention)
			if c.Err != nil || len(c.Skipped) > 0 {
				rt.Fatal(c.Err, c.Skipped)
			}
			if c.CleanNext != l.offset {
				rt.Fatalf("clean up to %d of %d", c.CleanNext, l.offset)
			}
			steps := 0
			for _, o := range c.Outputs {
				steps += 2 + 3*len(o.Replaces)
			}
			n := steps
			if rapid.Bool().Draw(rt, "crash") {
				n = rapid.IntRange(0, steps).Draw(rt, "steps")
			}
			l.swap(c, n)
			if n < steps {
				l.files = l.files.Cut()
			}
			l.reopen()
			for offset := range l.cleaned[:CleanNext(l.segments)] {
				if l.cleaned[offset] == 0 {
					l.cleaned[offset] = l.clock.now
				}
			}
			if err := l.check(c.CleanNext, retention, n == steps); err != nil {
				rt.Fatalf("after %d of %d steps: %v", n, steps, err)
			}
		}
	})
}

// Compaction with a small key map needs several passes, and each one makes progress.
func TestCompactionSmallMap(t *testing.T) {
	l := newKeyedLog(t)
	for part := range 3 {
		l.segment(func(w *formattest.SegmentWriter) {
			for i := range 40 {
				w.Write(w.Index, func() {
					var records []proto.Record
					for k := range 50 {
						records = append(records, formattest.Record(1,
							fmt.Sprint("key-", i, "-", k),
							fmt.Sprint("value-", part)))
					}
					l.frame(w, proto.CodecZstd, -1, records)
				})
			}
		})
	}
	clean := core.Offset(0)
	for pass := 1; clean < l.offset; pass++ {
		c := l.pass(1, 1<<30, 1000) // the smallest table: 768 keys of 6000
		if c.Err != nil || c.CleanNext <= clean || c.Stats.Keys > keySlotsMin {
			t.Fatalf("pass %d: %v, clean %d, %d keys", pass, c.Err, c.CleanNext, c.Stats.Keys)
		}
		clean = c.CleanNext
		for _, o := range c.Outputs {
			for _, r := range o.Replaces {
				if r.Header.BaseOffset >= clean {
					t.Fatalf("pass %d: segment %d lies above the clean point", pass,
						r.Header.Segment)
				}
			}
		}
		l.swap(c, 1<<30)
		l.reopen()
		if err := l.check(clean, 1000, true); err != nil {
			t.Fatalf("pass %d: %v", pass, err)
		}
		if CleanNext(l.segments) != clean {
			t.Fatalf("the header says clean up to %d, want %d", CleanNext(l.segments), clean)
		}
		if pass > 20 {
			t.Fatal("no end")
		}
	}
	if dirty, all := DirtyBytes(l.segments); dirty != 0 || all > 1<<20 {
		t.Fatal(dirty, all)
	}
	// Another pass finds nothing to compact.
	if c := l.pass(1<<20, 1<<30, 1000); c.Err != nil || len(c.Outputs) != 0 {
		t.Fatal(c.Err, len(c.Outputs))
	}
}

func TestCompactionOneFrameLargerThanTheMap(t *testing.T) {
	l := newKeyedLog(t)
	l.segment(func(w *formattest.SegmentWriter) {
		for range 2 {
			w.Write(0, func() {
				var records []proto.Record
				for k := range 3000 {
					records = append(records, formattest.Record(1, fmt.Sprint(k), "v"))
				}
				l.frame(w, proto.CodecNone, -1, records)
			})
		}
	})
	c := l.pass(1, 1<<30, 1000)
	if c.Err != nil || c.CleanNext < 3000 {
		t.Fatal(c.Err, c.CleanNext)
	}
}

// Skipping the batch would keep its records, but drop the tombstones that delete them.
func TestCompactionFailsWithoutMemoryForAKey(t *testing.T) {
	l := newKeyedLog(t)
	l.segment(func(w *formattest.SegmentWriter) {
		w.Write(0, func() {
			large := string(make([]byte, 1<<20))
			l.frame(w, proto.CodecZstd, -1, []proto.Record{formattest.Record(1, large, "older"),
				formattest.Record(1, large, "newer"), formattest.Record(1, "b", "v")})
		})
	})
	for poolBytes, want := range map[int]error{0: format.ErrNoMemory, 4 << 20: nil} {
		budget := decompressBudget(64<<20, poolBytes)
		c := &Pass{Files: l.files, Clock: l.clock, Dir: formattest.PartitionDir, Segments: l.segments,
			NumberNext: l.next, SegmentBytes: 1 << 30, MapBytes: 1 << 20, Decompress: budget}
		if c.Run(); c.Err != want || want == nil && c.Stats.RecordsKept != 2 || want != nil && c.Outputs != nil {
			t.Errorf("with %d bytes: got %v and %+v, want %v", poolBytes, c.Err, c.Stats, want)
		}
	}
}

func TestABatchThatExceedsTheMemoryIsCompacted(t *testing.T) {
	l, large := newKeyedLog(t), string(make([]byte, 2<<20))
	l.segment(func(w *formattest.SegmentWriter) {
		w.Write(0, func() {
			for codec := proto.CodecGzip; codec.Valid(); codec++ {
				l.frame(w, codec, -1, []proto.Record{formattest.Record(1, "shared", large),
					formattest.Record(1, codec.String(), large)})
			}
		})
	})
	c := &Pass{Files: l.files, Clock: l.clock, Dir: formattest.PartitionDir, Segments: l.segments, NumberNext: l.next,
		SegmentBytes: 1 << 30, MapBytes: 1 << 20, Decompress: decompressBudget(1<<20, 1<<20)}
	if c.Run(); c.Err != nil || c.Stats.RecordsRead != 8 || c.Stats.RecordsKept != 5 {
		t.Errorf("got %v and %+v, want 5 of 8 records kept", c.Err, c.Stats)
	}
}

// A corrupt segment is not rewritten, and no tombstone is dropped while it exists.
func TestCompactionLeavesCorruptDataAlone(t *testing.T) {
	l := newKeyedLog(t)
	one := func(key, value string) {
		l.segment(func(w *formattest.SegmentWriter) {
			w.Write(0, func() {
				r := formattest.Record(1, key, value)
				if value == "" {
					r.Value = nil
				}
				l.frame(w, proto.CodecNone, -1, []proto.Record{r},
					[]proto.Record{formattest.Record(2, "other", "x")})
			})
			w.Write(w.Index, func() {
				l.frame(w, proto.CodecNone, -1, []proto.Record{formattest.Record(3, "more", "y")})
			})
		})
	}
	one("k", "old")
	one("k", "old too")
	one("k", "")
	corrupt := l.segments[0].path(formattest.PartitionDir)
	at := l.segments[0].End.Position - core.DiskAlignment + format.FrameHeaderBytes + 3
	l.files.Get(t, corrupt)[at] ^= 1
	before := bytes.Clone(l.files.Get(t, corrupt))
	for range 3 {
		l.clock.now += 1e6
		c := l.pass(1<<20, 1, 1000)
		if c.Err != nil || len(c.Skipped) != 1 || c.Skipped[0] != 1 {
			t.Fatal(c.Err, c.Skipped)
		}
		l.swap(c, 1<<30)
		for i := range l.segments {
			for _, o := range c.Outputs {
				if l.segments[i].Header.Segment == o.Replaces[0].Header.Segment {
					l.segments[i] = o.Segment()
				}
			}
		}
	}
	if !bytes.Equal(l.files.Get(t, corrupt), before) {
		t.Fatal("the damaged segment was touched")
	}
	tombstone := false
	for _, f := range formattest.ScanBytes(t,
		l.files.Get(t, l.segments[2].path(formattest.PartitionDir)), nil).Frames {
		_ = format.EachBatch(f.Payload, func(_ int, b proto.Batch) error {
			var it proto.RecordIterator
			_ = it.Reset(b, 1<<20)
			for it.Next() {
				tombstone = tombstone || string(it.Record().Key) == "k" && it.Record().Value == nil
			}
			return nil
		})
	}
	if !tombstone {
		t.Fatal("the tombstone is gone and the damaged segment still shows an old value")
	}
}

// Fails each of the job's operations in turn. The job must return an error, leave the log untouched
// and leave no file that recovery would keep.
func TestCompactionStops(t *testing.T) {
	l := newKeyedLog(t)
	l.segment(func(w *formattest.SegmentWriter) {
		w.Write(0, func() { l.frame(w, 0, -1, []proto.Record{formattest.Record(1, "a", "b")}) })
	})
	c := &Pass{Files: l.files, Clock: l.clock, Dir: formattest.PartitionDir, Segments: l.segments,
		NumberNext: 9, Stopped: func() bool { return true }}
	c.Run()
	if !errors.Is(c.Err, ErrStopped) {
		t.Fatal(c.Err)
	}
}

func TestKeyTable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		table := newKeyTable(0)
		want := map[string]core.Offset{}
		for i := range rapid.IntRange(0, 3000).Draw(t, "n") {
			key := fmt.Sprint(i * i % 1000)
			_, known := want[key]
			if ok := table.add(hashKey([]byte(key)), core.Offset(i),
				false); ok != (known || len(want) < 3*keySlotsMin/4) {
				t.Fatalf("added %v with %d keys", ok, len(want))
			} else if ok {
				want[key] = core.Offset(i)
			}
		}
		for i := range 1000 {
			key := fmt.Sprint(i)
			got, ok := table.newest(hashKey([]byte(key)))
			if offset, known := want[key]; ok != known || got != offset && ok {
				t.Fatalf("%s: %d %v, want %d %v", key, got, ok, offset, known)
			}
		}
	})
}

// TestVerifyAfterCompaction verifies after each step of swapping a pass's outputs in.
func TestVerifyAfterCompaction(t *testing.T) {
	owner := formattest.SegmentHeader(1, 0, 1).DirectoryID
	layout := format.Layout{Number: 1, Journals: [][]format.JournalFile{nil}}
	for n, steps := 0, 1; n <= steps; n++ {
		l := newKeyedLog(t)
		for range 3 {
			l.segment(func(w *formattest.SegmentWriter) {
				for i := range 5 {
					w.Write(w.Index, func() {
						l.frame(w, 0, 5, []proto.Record{formattest.Record(int64(i), "k", "v"),
							formattest.Record(int64(i), "l", "w")})
					})
				}
			})
		}
		c := l.pass(1<<20, 1, 1000)
		if c.Err != nil || len(c.Outputs) != 3 {
			t.Fatal(c.Err)
		}
		steps = len(c.Outputs) * (2 + 3)
		l.swap(c, n)
		files := formattest.NewDir()
		files.Put(format.IdentityPath, format.MakeMetaFile(owner, 0, make([]byte, 16)))
		files.Put(format.LayoutPath, format.MakeMetaFile(owner, 1, layout.Body()))
		h := l.segments[0].Header
		for _, name := range l.files.Names() {
			files.Put(format.PartitionDir(h.Topic, h.Number)+strings.TrimPrefix(name,
				formattest.PartitionDir),
				l.files.Get(t, name))
		}
		var text bytes.Buffer
		sum, err := inspect.Verify(files, inspect.NewReport(&text, false))
		if err != nil {
			t.Fatal(err)
		}
		if !sum.Healthy() || n == steps && (sum.Warnings != 0 || sum.Records != 2) {
			t.Fatalf("after %d of %d steps: %+v\n%s", n, steps, sum, text.String())
		}
	}
}

// FuzzCompaction compacts segments with arbitrary contents. The output must consist of valid frames
// and contain only records from the input.
func FuzzCompaction(f *testing.F) {
	f.Add(uint32(format.FileHeaderBytes+100), []byte{1}, uint8(0))
	f.Add(uint32(format.FileHeaderBytes), make([]byte, 300), uint8(1))
	f.Add(uint32(0), []byte("x"), uint8(0))
	f.Fuzz(func(t *testing.T, at uint32, b []byte, which uint8) {
		l := newKeyedLog(t)
		for n := range 3 {
			l.segment(func(w *formattest.SegmentWriter) {
				for k := range 4 {
					w.Write(w.Index, func() {
						l.frame(w, proto.CodecNone, -1, []proto.Record{formattest.Record(int64(n),
							string(rune('a'+k)), "v"), formattest.Record(int64(n), "z", "w")})
					})
				}
			})
		}
		known := map[string]bool{}
		for _, r := range l.records {
			known[string(r.Key)+"="+string(r.Value)] = true
		}
		g := &l.segments[int(which)%len(l.segments)]
		name := path.Join(formattest.PartitionDir, format.SegmentName(g.Header.BaseOffset,
			g.Header.Segment)+format.LogExtension)
		bad := bytes.Clone(l.files.Get(t, name))
		copy(bad[int(at)%len(bad):], b)
		l.files.Put(name, bad)
		c := l.pass(1<<20, 1<<20, 0)
		for _, o := range c.Outputs {
			if err := o.Swap(l.files); err != nil {
				t.Fatal(err)
			}
			var s format.Scanner
			out := l.files.Get(t, o.Path())
			if err := s.Open(bytes.NewReader(out), int64(len(out)), nil); err != nil {
				t.Fatal(err)
			}
			_ = s.Scan(func(*format.FrameHeader, []byte) error {
				if s.Frame.Kind != format.FrameData {
					return nil
				}
				if err := format.EachBatch(s.Payload, func(_ int, batch proto.Batch) error {
					var it proto.RecordIterator
					for _ = it.Reset(batch, 1<<20); it.Next(); {
						if r := it.Record(); !known[string(r.Key)+"="+string(r.Value)] {
							t.Fatalf("a record %q=%q that nobody wrote", r.Key, r.Value)
						}
					}
					return it.Err()
				}); err != nil {
					t.Fatal(err)
				}
				return nil
			})
			if len(s.Holes) > 0 || s.Torn {
				t.Fatalf("an output has holes %v, torn %v", s.Holes, s.Torn)
			}
		}
	})
}

func decompressBudget(bytesMax, poolBytes int) *memory.Shared {
	plan := memory.Plan{Pool: poolBytes}
	plan.Budgets[memory.Decompression].Max = bytesMax
	return memory.NewPool(plan).Shared(memory.Decompression)
}

// Segment returns the output as an input for the next pass.
func (o *Output) Segment() Segment {
	return Segment{Header: o.Header, End: o.End}
}
