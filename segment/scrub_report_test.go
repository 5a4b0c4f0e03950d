package segment

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// scrubFixture returns two logs with several segments and states each. It scrubs only on request.
func scrubFixture(t *testing.T, change func(*storeFixtureOptions)) (*fixture, []*storeFixtureOwner, *bytes.Buffer) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 64 << 10}
		o.store.CacheBytes = 128 << 10
		o.store.StateBytes = 32 << 10
		o.store.ScrubBytesPerSecond = 100 << 20
		o.store.ScrubNanos = -1
		if change != nil {
			change(o)
		}
	})
	lines := logged(r)
	owners := r.serve(16, 17)
	for range 60 {
		for _, o := range owners {
			for o.tryAppend(2, 2000, core.DurabilitySync) != nil {
				r.tick(1e6)
			}
		}
		r.settle()
		r.tick(1e6)
	}
	for _, o := range owners {
		r.store.logs.requestFlush(o.log, o.log.index)
	}
	r.settle()
	return r, owners, lines
}

// logged captures the store's log output from now on.
func logged(r *fixture) *bytes.Buffer {
	lines := &bytes.Buffer{}
	r.store.log = slog.New(slog.NewTextHandler(lines, nil))
	return lines
}

// verify requests a scrub of a log and waits for it to finish.
func (o *storeFixtureOwner) verify() {
	o.fixture.t.Helper()
	o.fixture.store.Verify(o.log)
	for range 10_000 {
		if !o.fixture.store.Verification(o.log).Requested {
			return
		}
		o.fixture.tick(1e8)
	}
	o.fixture.t.Fatal("the verification does not end")
}

// flip changes one bit of a file.
func (r *fixture) flip(name string, at int64) {
	r.t.Helper()
	f, err := r.fs.Open(name)
	if err != nil {
		r.t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		r.t.Fatal(err)
	}
	b[0] ^= 1
	if _, err := f.WriteAt(b, at); err != nil {
		r.t.Fatal(err)
	}
}

func (r *fixture) holds(name string) bool {
	_, err := format.ReadFile(r.fs, name, 1<<30)
	return err == nil
}

func count(text, part string) int { return strings.Count(text, part) }

// Each corruption is counted under its own kind and reported once, with its location, however many
// passes find it.
func TestScrubReportsEachCorruptionOnce(t *testing.T) {
	r, owners, lines := scrubFixture(t, nil)
	o := owners[1]
	l := o.log
	l.id.Name = "orders"
	g, mark := l.segments[1], l.segments[2]
	stated := l.segments[3]
	if !r.holds(g.stem()+format.IndexExtension) || !r.holds(stated.stem()+format.StateExtension) {
		t.Fatal("no index or no state was written")
	}
	r.flip(g.path, g.position/2)
	r.flip(mark.path, format.FileHeaderBytes+8) // the first write mark
	r.flip(g.stem()+format.IndexExtension, format.FileHeaderBytes+20)
	r.flip(stated.stem()+format.StateExtension, format.FileHeaderBytes+3)
	for range 3 {
		o.verify()
	}
	st := r.store.Stats()
	if st.ScrubRecords != 1 || st.ScrubFiles != 1 || st.ScrubIndexes != 1 || st.ScrubStates != 1 ||
		st.Corruptions != 1 {
		t.Fatalf("%+v\n%s", st, lines)
	}
	text := lines.String()
	for part, times := range map[string]int{msgCorruptSegment: 2, msgCorruptIndex: 1, msgCorruptState: 1,
		"topic=orders partition=2": 4, "file=" + g.path: 1} {
		if count(text, part) != times {
			t.Errorf("%q stands %d times in the log, want %d:\n%s", part, count(text, part), times,
				text)
		}
	}
	if d := l.CorruptRanges(); len(d) != 1 || d[0].File != g.path || d[0].FoundAt == 0 ||
		!strings.Contains(text, fmt.Sprintf("offsets=\"[%d, %d)\"", d[0].Start, d[0].Next)) {
		t.Errorf("%+v\n%s", d, text)
	}
	if stated.stateVerified || stated.statePoint != 0 {
		t.Error("a state that is damaged still counts for retention")
	}
	// Once the segment's corruption is confirmed, the rebuilt index is intact, and another flip counts as a new corruption.
	for range 25 {
		r.tick(1e9)
	}
	if _, err := format.LoadIndex(r.fs, g.stem()+format.IndexExtension, &g.header,
		g.end()); err != nil {
		t.Fatal(err)
	}
	r.flip(g.stem()+format.IndexExtension, format.FileHeaderBytes+20)
	o.verify()
	if st := r.store.Stats(); st.ScrubIndexes != 2 {
		t.Errorf("%d damaged indexes", st.ScrubIndexes)
	}
}

// A corrupt header is rewritten, and the frames after it stay readable.
func TestScrubRepairsAHeader(t *testing.T) {
	r, owners, lines := scrubFixture(t, nil)
	o := owners[0]
	for i, g := range []*segment{o.log.segments[1], o.log.active()} {
		r.flip(g.path, 20)
		r.flip(g.path, format.FileHeaderBytes+format.FrameHeaderBytes+9)
		for range 2 {
			o.verify()
		}
		if st := r.store.Stats(); st.ScrubFiles != uint64(i+1) || st.ScrubRecords != uint64(i+1) {
			t.Fatalf("%+v\n%s", st, lines)
		}
		b, err := format.ReadFile(r.fs, g.path, 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		if h, err := format.ParseFileHeader(b); err != nil || h != g.header {
			t.Fatalf("%+v, %v", h, err)
		}
	}
	if count(lines.String(), msgCorruptHeader) != 2 {
		t.Fatal(lines)
	}
}

// If both the header and the first write are corrupt, the header is restored from the index.
func TestStartupRepairsAHeaderFromTheIndex(t *testing.T) {
	r, owners, _ := scrubFixture(t, nil)
	g := owners[0].log.segments[1]
	path, header, want := g.path, g.header, owners[0].log.EndOffset()
	r.stop()
	for _, at := range []int64{20, format.FileHeaderBytes + 9,
		format.FileHeaderBytes + format.FrameHeaderBytes + 9} {
		r.flip(path, at)
	}
	r.start()
	for _, id := range []core.PartitionID{16, 17} {
		r.open(id)
	}
	r.store.Start()
	o := r.owners[16]
	if got := o.log.segments[1].header; got != header || o.log.EndOffset() != want {
		t.Fatalf("%+v, was %+v; the log ends at %d, not %d", got, header, o.log.EndOffset(), want)
	}
	o.verify()
	if d := o.log.CorruptRanges(); len(d) != 1 || d[0].Start != header.BaseOffset {
		t.Fatalf("%+v", d)
	}
}

// A missing segment file loses all of its records, but the other segments are still served.
func TestScrubFindsAMissingFile(t *testing.T) {
	r, owners, _ := scrubFixture(t, nil)
	o := owners[0]
	g := o.log.segments[1]
	if err := r.fs.Remove(g.path); err != nil {
		t.Fatal(err)
	}
	o.verify()
	d := o.log.CorruptRanges()
	if len(d) != 1 || d[0].Start != g.header.BaseOffset || d[0].Next != g.next {
		t.Fatalf("%+v", d)
	}
	if _, err := o.read(g.next, o.log.EndOffset(), 1<<20); err != nil {
		t.Fatal(err)
	}
}

func TestScrubFindsAFirstSegmentThatWasMissingAtStartup(t *testing.T) {
	r, owners, _ := scrubFixture(t, nil)
	g := owners[0].log.segments[0]
	if err := r.store.Trim(owners[1].log, owners[1].log.segments[1].next); err != nil {
		t.Fatal(err)
	}
	r.settle()
	r.tick(1e9)
	r.stop()
	if err := r.fs.Remove(g.path); err != nil {
		t.Fatal(err)
	}
	r.start()
	corrupt, trimmed := r.open(16), r.open(17)
	r.store.Start()
	corrupt.verify()
	if d := corrupt.log.CorruptRanges(); len(d) != 1 || d[0].Start != 0 || d[0].Next != g.next {
		t.Errorf("the corrupt ranges are %+v, want [0, %d)", d, g.next)
	}
	trimmed.verify()
	if d := trimmed.log.CorruptRanges(); len(d) != 0 || trimmed.log.firstStored() == 0 {
		t.Errorf("a log that is trimmed to offset %d has the corrupt ranges %+v", trimmed.log.firstStored(), d)
	}
}

// The synced part of the active segment is scrubbed too, since a small topic may have no other
// segment for a week.
func TestScrubReadsTheActiveSegment(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.ScrubNanos = -1 })
	o := r.serve(16)[0]
	for range 10 {
		o.append(2, 2000)
		r.settle()
	}
	r.store.logs.requestFlush(o.log, o.log.index)
	r.settle()
	g := o.log.active()
	o.verify()
	if r.store.stats.ScrubBytes == 0 || len(o.log.CorruptRanges()) != 0 {
		t.Fatalf("%+v %+v", r.store.stats, o.log.CorruptRanges())
	}
	r.flip(g.path, g.position-core.DiskAlignment-2000)
	o.verify()
	if len(o.log.CorruptRanges()) != 1 || r.store.stats.ScrubRecords != 1 {
		t.Fatalf("%+v", o.log.CorruptRanges())
	}
}

// The scrubber reads nothing between passes. A requested scrub still runs, and updates the time of
// the last verification.
func TestScrubPausesBetweenPasses(t *testing.T) {
	r, owners, _ := scrubFixture(t, func(o *storeFixtureOptions) { o.store.ScrubNanos = 3600e9 })
	for range 100 {
		r.tick(1e8)
	}
	st := r.store.Stats()
	if st.ScrubPasses != 1 || st.ScrubStart == 0 || st.ScrubLeft != 0 {
		t.Fatalf("%+v", st)
	}
	read := st.ScrubBytes
	began := r.clock.wall
	owners[0].verify()
	r.until("the journal's scrub", func() bool { r.tick(1e8); return !r.journalBusy() })
	st = r.store.Stats()
	if v := r.store.Verification(owners[0].log); v.Since < began ||
		st.ScrubBytes < read+uint64(v.SealedBytes) {
		t.Fatalf("%+v %+v", v, st)
	}
	read = st.ScrubBytes
	for range 100 {
		r.tick(1e9)
	}
	if n := r.store.Stats().ScrubBytes; n != read {
		t.Fatalf("%d bytes were read at rest", n-read)
	}
	for range 100 {
		r.tick(60e9)
	}
	if n := r.store.Stats().ScrubPasses; n != 2 && n != 3 {
		t.Fatalf("%d passes", n)
	}
}

// A scrub pass resumes where it left off after a restart, and a restart does not start one early.
func TestScrubResumesAfterARestart(t *testing.T) {
	r, _, _ := scrubFixture(t, func(o *storeFixtureOptions) {
		o.store.ScrubNanos = 3600e9
		o.store.ScrubBytesPerSecond = 1 // one range at a time
	})
	c := &r.store.scrubber
	for c.pass.id != 17 {
		c.budget.Spend(-2 * scrubRangeBytes)
		r.tick(1e6)
		if r.store.stats.ScrubPasses > 0 {
			t.Fatal("the pass is over")
		}
	}
	r.tick(2 * scrubSaveNanos)
	c.budget.Spend(-2 * scrubRangeBytes)
	r.tick(1e6)
	id, began := c.pass.id, c.passStart
	restart := func() *scrubber {
		r.stop()
		r.start()
		r.open(16)
		r.open(17)
		r.store.Start()
		return &r.store.scrubber
	}
	c = restart()
	if c.pass.id != id || c.passStart != began || c.pass.index == 0 || c.passBytesLeft == 0 {
		t.Fatalf("%+v, it was at log %d of the pass of %d", c, id, began)
	}
	r.store.options.ScrubBytesPerSecond = 1 << 40
	for range 100 {
		r.tick(1e9)
	}
	if r.store.stats.ScrubPasses != 1 {
		t.Fatalf("%+v", r.store.stats)
	}
	c = restart()
	for range 10 {
		r.tick(1e9)
	}
	if c.lastPassStart != began || r.store.stats.ScrubBytes != 0 {
		t.Fatalf("%+v", c)
	}
	// A saved position that is corrupt or dated in the future is ignored.
	r.flip(format.ScrubPositionPath(0), format.FileHeaderBytes+20)
	if c = restart(); c.lastPassStart != 0 || c.passStart != 0 {
		t.Fatalf("%+v", c)
	}
}

func TestCorruptionStaysListedAfterARestartUntilItIsRepaired(t *testing.T) {
	r, owners, _ := scrubFixture(t, nil)
	g := owners[1].log.segments[1]
	r.flip(g.path, g.position/2)
	owners[1].verify()
	r.tick(1e6)
	found := owners[1].log.CorruptRanges()[0]
	var l *Log
	restart := func(listed int) {
		t.Helper()
		r.stop()
		r.start()
		r.open(16)
		l = r.open(17).log
		r.store.Start()
		got := l.ListedCorruption()
		if len(got) != listed || listed > 0 && (got[0].Start != found.Start || got[0].Next != found.Next) {
			t.Fatalf("listed after the restart: %+v, want %d like %+v", got, listed, found)
		}
		for range 100 {
			r.tick(1e9)
		}
	}
	restart(1)
	if got := l.ListedCorruption(); len(got) != 1 || got[0].File != g.path {
		t.Fatalf("the scrubber did not confirm the range: %+v", got)
	}
	r.flip(g.path, g.position/2) // as if the operator had restored the file
	restart(1)
	if got := l.ListedCorruption(); len(got) != 0 {
		t.Fatalf("intact data is still listed: %+v", got)
	}
	restart(0)
}

func TestAFailedScrubOfSavedCorruptionIsRepeated(t *testing.T) {
	r, owners, _ := scrubFixture(t, nil)
	g := owners[1].log.segments[1]
	r.flip(g.path, g.position/2)
	owners[1].verify()
	r.tick(1e6)
	r.stop()
	r.flip(g.path, g.position/2) // as if the operator had restored the file
	r.start()
	r.open(16)
	l := r.open(17).log
	r.store.Start()
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskOpen, Path: g.path, Count: -1})
	for range 150 {
		r.tick(1e9)
	}
	if hits := fault.Hits(); hits == 0 || hits > 5 || !l.MayLackMore() {
		t.Fatalf("got %d failed opens and the ranges %+v, want a few and an unchecked range", hits, l.ListedCorruption())
	}
	r.fs.ClearFaults()
	for range 100 {
		r.tick(1e9)
	}
	if l.MayLackMore() {
		t.Errorf("still unchecked after the outage: %+v", l.ListedCorruption())
	}
}

func TestCorruptionStaysListedWhenTheShardCountChanges(t *testing.T) {
	r, owners, _ := scrubFixture(t, nil)
	g := owners[1].log.segments[1]
	r.flip(g.path, g.position/2)
	owners[1].verify()
	r.tick(1e6)
	found := owners[1].log.CorruptRanges()[0]
	for _, shards := range []int{2, 3, 1, 4} {
		r.stop()
		r.options.dataDir.Shards, r.options.shard = shards, core.ShardOf(17, shards)
		r.start()
		if core.ShardOf(16, shards) == r.options.shard {
			r.open(16)
		}
		l := r.open(17).log
		r.store.Start()
		if got := l.ListedCorruption(); len(got) != 1 || got[0].Start != found.Start || got[0].Next != found.Next {
			t.Fatalf("listed with %d shards: %+v, want %+v", shards, got, found)
		}
	}
}

// Deleting a topic does not wait for the scrubber to finish its segment.
func TestScrubReleasesADroppedLog(t *testing.T) {
	r, owners, _ := scrubFixture(t, func(o *storeFixtureOptions) { o.store.ScrubBytesPerSecond = 1 })
	l := owners[0].log
	r.store.Verify(l)
	c := &r.store.scrubber
	r.until("a segment is being read", func() bool {
		c.budget.Spend(-2 * scrubRangeBytes)
		r.clock.advance(1)
		r.store.Tick(r.clock.mono)
		return c.current != nil
	})
	done := false
	r.store.DropLog(l, func() { done = true })
	for range 10 {
		r.tick(1e6)
	}
	if !done {
		t.Fatal("the deletion waits for the scrubber")
	}
}

// Tighter retention settings take effect on an idle log.
func TestSettingsChangeWakesAnIdleLog(t *testing.T) {
	r, owners, _ := scrubFixture(t, func(o *storeFixtureOptions) { o.store.IdleNanos = 1e9 })
	o := owners[0]
	for range 10 {
		r.tick(10e9)
	}
	if o.log.listed.active {
		t.Fatal("the log did not become idle")
	}
	lo := o.log.options
	lo.RetentionBytes = 100 << 10
	before := len(o.log.segments)
	r.store.SetOptions(o.log, lo)
	for range 10 {
		r.tick(1e9)
	}
	if len(o.log.segments) >= before {
		t.Fatalf("%d segments of %d are left of a log that may have %d bytes", len(o.log.segments),
			before, lo.RetentionBytes)
	}
}

// A bit flip in an entry's header loses only the data up to the next known entry boundary. The
// scrubber reports no more data as corrupt than a reader would, even if writes are large and the
// marks at their starts are therefore far apart.
func TestScrubReportsNoMoreCorruptionThanReadsDo(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 1 << 20}
		o.store.ScrubNanos = -1
		o.store.FlushBytes = 512 << 10
		o.store.CacheBytes = 1
	})
	o := r.serve(16)[0]
	for range 1500 {
		for o.tryAppend(1, 1000, core.DurabilitySync) != nil {
			r.tick(1e6)
		}
		r.turn()
	}
	r.store.logs.requestFlush(o.log, o.log.index)
	r.settle()
	for _, g := range []*segment{o.log.segments[0], o.log.active()} {
		var s format.Scanner
		b, err := format.ReadFile(r.fs, g.path, 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Open(bytes.NewReader(b), int64(len(b)), nil); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			_ = s.Scan(func(*format.FrameHeader, []byte) error { return format.ErrStopScan })
		}
		lost := s.Frame.BaseOffset
		r.flip(g.path, s.Position+9)
		o.verify()
		last := o.log.CorruptRanges()[len(o.log.CorruptRanges())-1]
		if last.Start != lost || last.Next-last.Start > core.IndexIntervalBytes/1000+1 {
			t.Errorf("the header of offset %d is hurt, and [%d, %d) are lost", lost, last.Start,
				last.Next)
		}
	}
	if len(o.log.CorruptRanges()) != 2 || r.store.stats.ScrubRecords != 2 {
		t.Errorf("%+v", o.log.CorruptRanges())
	}
}

// A transient read error is reported, but does not block readers once the device recovers. The next
// pass clears it.
func TestScrubClearsATransientReadError(t *testing.T) {
	r, owners, lines := scrubFixture(t, nil)
	o := owners[1]
	l := o.log
	g := l.segments[1]
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.path, Count: -1})
	o.verify()
	if fault.Hits() == 0 || len(l.CorruptRanges()) == 0 ||
		!strings.Contains(lines.String(), format.ErrUnreadable.Error()) {
		t.Fatalf("%d reads failed, damage %+v\n%s", fault.Hits(), l.CorruptRanges(), lines)
	}
	r.fs.ClearFaults()
	o.check(0)
	o.verify()
	if d := l.CorruptRanges(); len(d) > 0 {
		t.Errorf("after a pass that was given everything: %+v", d)
	}
	o.check(0)
}
