package segment

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

const second = int64(1e9)

// agedFixture is a log that keeps records for 5 s.
func agedFixture(t *testing.T, change func(*storeFixtureOptions)) (*fixture, *storeFixtureOwner) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log.RetentionNanos = 5 * second
		if change != nil {
			change(o)
		}
	})
	return r, r.serve(16)[0]
}

// logBytes is what the segment files of a log take on the disk.
func (o *storeFixtureOwner) logBytes() (bytes int64, files int) {
	o.fixture.t.Helper()
	list, err := o.fixture.fs.List(fixtureIdentity(o.id).dir())
	if err != nil {
		o.fixture.t.Fatal(err)
	}
	for _, e := range list {
		if strings.HasSuffix(e.Name, format.LogExtension) {
			bytes += e.Size
			files++
		}
	}
	return bytes, files
}

// startsAt checks the log start, which may be off by one record.
func (o *storeFixtureOwner) startsAt(want core.Offset) {
	o.fixture.t.Helper()
	if start := o.log.StartOffset(); start < want-1 || start > want+1 {
		o.fixture.t.Fatalf("the log starts at %d, want %d of %d", start, want, o.log.EndOffset())
	}
}

// Expired records are removed from a log that gets one record per second, and their disk space is
// freed, even though no segment fills up and the records start out only in the journal.
func TestRetentionDeletesOldRecordsOfAnIdleLog(t *testing.T) {
	r, o := agedFixture(t, nil)
	for range 40 {
		o.append(1, 100)
		r.tick(second)
	}
	o.startsAt(35)
	o.check(o.log.StartOffset())
	for range 200 {
		r.tick(second)
	}
	if o.log.StartOffset() != o.log.EndOffset() {
		t.Fatalf("the log starts at %d of %d although all of it is too old", o.log.StartOffset(),
			o.log.EndOffset())
	}
	for _, g := range o.log.segments {
		if g.next > g.header.BaseOffset {
			t.Errorf("segment %d still holds the records [%d, %d)", g.header.Segment,
				g.header.BaseOffset, g.next)
		}
	}
	if bytes, files := o.logBytes(); files > 1 || bytes > core.SegmentExtentIdleBytes {
		t.Errorf("an empty log takes %d bytes in %d files", bytes, files)
	}
	trims, frames := o.log.LastIndex(), r.store.Stats().Frames
	for range 200 {
		r.tick(second)
	}
	if o.log.LastIndex() != trims || r.store.Stats().Frames != frames {
		t.Errorf("an empty log at rest is written to: %d frames more",
			r.store.Stats().Frames-frames)
	}
	r.verify()
	end := o.log.EndOffset()
	r.crash(1, dropAll)
	o = r.reopen(16)[0]
	if o.log.StartOffset() != end || o.log.EndOffset() != end {
		t.Fatalf("after a crash the log is [%d, %d), want it empty at %d", o.log.StartOffset(),
			o.log.EndOffset(), end)
	}
	o.append(1, 100)
	r.settle()
	o.check(end)
}

// The log start also advances within a single large segment that startup did not read.
func TestRetentionDeletesOldRecordsOfALargeSegment(t *testing.T) {
	r, o := agedFixture(t, func(o *storeFixtureOptions) {
		o.log.RetentionNanos = 300 * second
		o.store.FlushBytes, o.store.StateBytes = 4<<10, 16<<10
	})
	for range 500 {
		o.append(1, 3000)
		r.clock.advance(second / 2)
		r.settle()
		r.store.Tick(r.clock.mono)
	}
	r.settle()
	r.kill(3)
	o = r.reopen(16)[0]
	if len(o.log.segments) != 1 || o.log.segments[0].appendFirst != 0 || o.log.chunks.len() > 20 {
		t.Fatalf("%d segments, the first frame's age %d, %d chunks: nothing has to be looked up",
			len(o.log.segments), o.log.segments[0].appendFirst, o.log.chunks.len())
	}
	r.tick(second)
	if o.log.StartOffset() != 0 {
		t.Fatalf("the log starts at %d before anything is too old", o.log.StartOffset())
	}
	for at := range int64(250) {
		r.tick(second)
		if want := core.Offset(2 * (at - 48)); at > 52 &&
			(o.log.StartOffset() > want || o.log.StartOffset() < want-6) {
			// Allow for the time that a lookup takes.
			t.Fatalf("after %d s the log starts at %d, want %d", at, o.log.StartOffset(), want)
		}
	}
}

// Unexpired records are kept in every segment that startup did not read, including while the active
// segment's age is still being determined.
func TestRecentSegmentsSurviveARestart(t *testing.T) {
	r, _ := stateFixture(t)
	r.stop()
	r.options.log.RetentionNanos = 3600 * second
	r.start()
	o := r.reopen(16)[0]
	if g := o.log.active(); len(o.log.segments) < 4 || g.appendFirst != 0 {
		t.Fatalf("%d segments, the age of the last one is known: %d", len(o.log.segments),
			g.appendFirst)
	}
	for range 20 {
		r.tick(second)
	}
	if o.log.active().appendFirst == 0 {
		t.Fatal("nobody has looked how old the active segment is")
	}
	if o.log.StartOffset() != 0 {
		t.Fatalf("the log starts at %d, and its records are seconds old", o.log.StartOffset())
	}
}

// Unsynced data, which a topic with weaker durability may have, does not keep earlier records from
// expiring.
func TestRetentionDeletesOldRecordsOfAnUnsyncedSegment(t *testing.T) {
	r, o := agedFixture(t, func(o *storeFixtureOptions) {
		o.log.Durability, o.log.FlushNanos, o.log.FlushBytes = core.DurabilityNone, 1e18, 1<<40
	})
	o.append(1, 10)
	r.settle()
	o.append(1, 200<<10)
	r.settle()
	r.stop()
	r.start()
	o = r.reopen(16)[0]
	o.append(1, 200<<10)
	r.settle()
	if g := o.log.active(); g.lastIndex <= o.log.sealed.Index ||
		o.log.sealed.Segment != g.header.Segment {
		t.Fatalf("written up to index %d, synced up to %d: this test is about a segment that is synced in part",
			g.lastIndex, o.log.sealed.Index)
	}
	if _, cached := o.log.cached(0); cached {
		t.Fatal("the first record is in memory")
	}
	for range 20 {
		r.tick(second)
	}
	if o.log.StartOffset() != o.log.EndOffset() {
		t.Fatalf("the log starts at %d of %d", o.log.StartOffset(), o.log.EndOffset())
	}
}

// Records whose age cannot be determined are kept.
func TestUnreadableAgeKeepsRecords(t *testing.T) {
	r, o := agedFixture(t, func(o *storeFixtureOptions) {
		o.store.FlushBytes, o.store.StateBytes = 4<<10, 16<<10
	})
	for range 30 {
		o.append(1, 3000)
		r.settle()
		r.store.Tick(r.clock.mono)
	}
	r.kill(3)
	o = r.reopen(16)[0]
	r.workers.full = true // no worker is free for the lookup
	for range 20 {
		r.clock.advance(second)
		r.store.Tick(r.clock.mono)
		r.turn()
	}
	if o.log.StartOffset() != 0 {
		t.Fatalf("the log starts at %d, and nobody knows how old it is", o.log.StartOffset())
	}
	r.workers.full = false
	for range 5 {
		r.tick(second)
	}
	if o.log.StartOffset() != o.log.EndOffset() {
		t.Fatalf("the log starts at %d of %d", o.log.StartOffset(), o.log.EndOffset())
	}
}

// Frames that are temporarily unreadable may not have expired, so they are kept wherever the read
// fails.
func TestRetentionKeepsUnreadableFrames(t *testing.T) {
	r, o := agedFixture(t, func(o *storeFixtureOptions) {
		o.log.RetentionNanos = 60 * second
		o.store.FlushBytes, o.store.StateBytes = 4<<10, 16<<10
	})
	for i := range 80 {
		if i == 40 {
			r.tick(50 * second)
		}
		o.append(1, 3000)
		r.settle()
		r.store.Tick(r.clock.mono)
	}
	r.stop()
	failed := 0
	for skip := range 40 {
		c := r.branch(r.fs.Kill(1))
		o := c.reopen(16)[0]
		fault := c.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Skip: skip,
			Count: -1})
		for range 20 {
			c.tick(second)
		}
		if start := o.log.StartOffset(); start > 40 {
			t.Fatalf("reads fail behind %d, and the log starts at %d: records of 20 s are gone",
				skip, start)
		}
		if fault.Hits() > 0 {
			failed++
		}
		c.fs.ClearFaults()
		for range 3 {
			c.tick(second)
		}
		if start := o.log.StartOffset(); start != 40 {
			t.Fatalf("reads failed behind %d, and then the log starts at %d, want 40", skip, start)
		}
	}
	if failed < 3 {
		t.Fatalf("reads failed in %d of the runs", failed)
	}
}

// Records stored while the wall clock was behind or ahead expire at their true age, even across a
// restart, and retention keeps working.
func TestRetentionIsIndependentOfClockChanges(t *testing.T) {
	for _, jump := range []int64{-30 * 24 * 3600 * second, 2 * 24 * 3600 * second,
		-1_700_000_000 * second, 20 * 365 * 24 * 3600 * second} {
		for _, restart := range []string{"no", "clean", "kill", "clock set meanwhile"} {
			r := newFixture(t, func(o *storeFixtureOptions) { o.log.RetentionNanos = 60 * second })
			r.clock.wall += jump
			o := r.serve(16)[0]
			for range 40 {
				o.append(1, 100)
				r.tick(second)
			}
			switch restart {
			case "no":
				r.clock.wall -= jump
			case "clean":
				r.clock.wall -= jump
				r.tick(1)
				r.stop()
				r.start()
			case "kill":
				r.clock.wall -= jump
				r.tick(1)
				r.kill(1)
			case "clock set meanwhile":
				r.stop()
				r.clock.wall -= jump
				r.start()
			}
			if restart != "no" {
				o = r.reopen(16)[0]
			}
			for range 15 {
				o.append(1, 100)
				r.tick(second)
			}
			if start := o.log.StartOffset(); start != 0 {
				t.Errorf("clock off by %d days, restart %s: the log starts at %d although its records are a minute old at most",
					jump/(24*3600*second), restart, start)
			}
			for range 45 {
				o.append(1, 100)
				r.tick(second)
			}
			if start := o.log.StartOffset(); start < 38 || start > 42 {
				t.Errorf("clock off by %d days, restart %s: after 100 s the log starts at %d, want 40",
					jump/(24*3600*second), restart, start)
			}
		}
	}
}

// A compacted log with little traffic still rolls its segment in time to be compacted.
func TestQuietCompactedLogIsSealed(t *testing.T) {
	r, o := agedFixture(t, func(o *storeFixtureOptions) { o.log.Compact, o.log.SegmentNanos = true, 10*second })
	for range 60 {
		o.append(1, 100)
		r.tick(second)
	}
	if len(o.log.segments) < 3 {
		t.Fatalf("after 60 s the log has %d segments, of 10 s each", len(o.log.segments))
	}
	if o.log.StartOffset() != 0 {
		t.Fatal("a compacted log lost records for their age")
	}
	r.stop()
	r.start()
	o = r.reopen(16)[0]
	before := o.log.active().header.Segment
	for range 15 { // a restart does not reset the timer
		o.append(1, 100)
		r.tick(second)
	}
	if o.log.active().header.Segment == before {
		t.Fatal("the segment that was written to before the restart goes on")
	}
}

// A crash may leave some segments before the log start removed while older ones remain. That is not
// corruption.
func TestSegmentsAreRemovedInAnyOrder(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.log.SegmentBytes, o.store.StateBytes = 512<<10, 96<<10 })
	o := r.serve(16)[0]
	for range 40 {
		o.append(1, 66<<10)
		r.settle()
		r.tick(1e6)
	}
	if n := len(o.log.segments); n < 4 || r.store.stats.DirectFrames < 20 {
		t.Fatalf("%d segments, %d frames that the journal does not have: nothing would be missing",
			n, r.store.stats.DirectFrames)
	}
	r.workers.full = true // no worker is free to remove them
	if err := r.store.Trim(o.log, o.log.active().header.BaseOffset); err != nil {
		t.Fatal(err)
	}
	for range 50 {
		r.turn()
	}
	for _, g := range o.log.segments[1 : len(o.log.segments)-1] {
		if err := r.store.removals.removeSegmentNow(g); err != nil {
			t.Fatal(err)
		}
	}
	r.verify()
	start, end := o.log.StartOffset(), o.log.EndOffset()
	r.kill(1)
	o = r.reopen(16)[0]
	if o.log.StartOffset() != start || o.log.EndOffset() != end || len(o.log.CorruptRanges()) > 0 {
		t.Fatalf("the log is [%d, %d), want [%d, %d); damaged %+v", o.log.StartOffset(),
			o.log.EndOffset(), start, end, o.log.CorruptRanges())
	}
	r.tick(second)
	r.tick(second)
	r.verify()
}

// On a full disk, lowering retention or trimming frees space, even if all the data is in one large
// segment.
func TestRetentionFreesSpaceOnAFullDisk(t *testing.T) {
	for _, way := range []string{"retention.bytes", "trim", "trim of all", "retention.ms"} {
		t.Run(way, func(t *testing.T) {
			r := newFixture(t, func(o *storeFixtureOptions) {
				o.store.FreeBytesLow, o.store.FreeBytesHigh = 2<<20, 4<<20
				o.store.CompactNanos = 1
			})
			o := r.serve(16)[0]
			for range 250 {
				o.append(1, 66<<10)
				r.settle()
				r.tick(1e6)
			}
			if len(o.log.segments) != 1 {
				t.Fatalf("%d segments", len(o.log.segments))
			}
			r.tick(70 * second) // releases the preallocated space after its end
			r.tick(second)
			total, free, _ := r.fs.Space()
			r.fs.SetCapacity(total - free + 1<<20)
			r.until("the full disk", func() bool {
				r.clock.advance(second)
				r.store.Tick(r.clock.mono)
				return r.store.Full()
			})
			before, _ := o.logBytes()
			options := o.log.options
			switch way {
			case "retention.bytes":
				options.RetentionBytes = 300 << 10
				r.store.SetOptions(o.log, options)
			case "retention.ms":
				options.RetentionNanos = 1
				r.store.SetOptions(o.log, options)
			case "trim", "trim of all":
				to := o.log.EndOffset()
				if way == "trim" {
					to -= 5
				}
				if err := r.store.Trim(o.log, to); err != nil {
					t.Fatal(err)
				}
			}
			for range 50 {
				r.tick(second)
			}
			if after, _ := o.logBytes(); after > before/10 {
				t.Fatalf("the log starts at %d of %d and takes %d bytes, %d before",
					o.log.StartOffset(), o.log.EndOffset(), after, before)
			}
			if r.store.Full() {
				t.Fatal("appends are still refused")
			}
			o.check(o.log.StartOffset())
			start, end := o.log.StartOffset(), o.log.EndOffset()
			if start < end {
				o.wantReadableFrom(start) // the rewritten segment lacks its expired records
			}
			r.verify()
			r.crash(2, dropAll)
			o = r.reopen(16)[0]
			if o.log.StartOffset() != start || o.log.EndOffset() != end ||
				len(o.log.CorruptRanges()) > 0 {
				t.Fatalf("after a crash the log is [%d, %d), want [%d, %d); damaged %+v",
					o.log.StartOffset(), o.log.EndOffset(), start, end, o.log.CorruptRanges())
			}
		})
	}
}

// The age of a corrupt entry is unknown, wherever in the segment it is. Retention keeps the entry
// until it has certainly expired, because other replicas have an intact copy. After that, the entry
// does not block retention.
func TestCorruptFramesStayUntilTheyHaveExpired(t *testing.T) {
	r, o := agedFixture(t, func(o *storeFixtureOptions) {
		o.log.RetentionNanos, o.log.SegmentBytes = 60*second, 32<<10
		o.store.FlushBytes, o.store.StateBytes = 4<<10, 16<<10
	})
	const records = 24
	for range records {
		o.append(1, 3000)
		r.tick(2 * second)
	}
	r.stop()
	for _, g := range o.log.segments[:2] {
		for at := int64(format.FileHeaderBytes) + 2000; at < g.position; at += 3000 {
			c := r.branch(r.fs.Kill(1))
			f, err := c.fs.Open(g.path)
			if err == nil {
				_, err = f.WriteAt([]byte("damage"), at)
			}
			if err != nil || f.Close() != nil {
				t.Fatal(err)
			}
			o := c.reopen(16)[0]
			for age := 2 * records; age < 120; age++ {
				c.tick(second)
				if start := int(o.log.StartOffset()); start > max(0, age-57)/2 {
					t.Fatalf("damage at %d of %s: the log starts at %d after %d s", at, g.path,
						start, age)
				}
			}
			o.startsAt(records)
		}
	}
}
