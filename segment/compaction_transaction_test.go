package segment

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// stored returns the offsets of the records that a reader of uncommitted records gets.
func (x *transactionLog) stored() []core.Offset {
	x.t.Helper()
	all := *x
	all.table, all.stable = nil, x.log.end
	offsets, err := all.visible(x.log.start, 1<<20)
	if err != nil {
		x.t.Fatal(err)
	}
	return offsets
}

// eachFrame visits the frames in the log's segments.
func (x *transactionLog) eachFrame(visit func(*format.Scanner)) {
	for _, g := range x.log.segments {
		f, err := x.fs.OpenRead(g.path)
		if err != nil {
			x.t.Fatal(err)
		}
		var s format.Scanner
		_ = s.Open(f, g.position, &g.header)
		_ = s.Scan(func(*format.FrameHeader, []byte) error {
			visit(&s)
			return nil
		})
		f.Close()
	}
}

// compactedMarkers returns the outcomes of the markers in the compacted segments.
func (x *transactionLog) compactedMarkers() (commits []bool) {
	x.eachFrame(func(s *format.Scanner) {
		if m := new(format.Marker); s.Header.ReplacesNext != 0 && s.Frame.Kind == format.FrameMarker &&
			m.Parse(s.Payload) == nil {
			commits = append(commits, m.Commit)
		}
	})
	return commits
}

func (x *transactionLog) enableCompaction() {
	x.options.log.Compact = true
	x.store.SetOptions(x.log, x.logOptions())
}

func TestFramesAreFlaggedAsTransactionalUntilTheyAreCompacted(t *testing.T) {
	x := newTransactionLog(t, 1, tinySegments)
	expect := func(when string, x *transactionLog, want ...core.Offset) {
		var got []core.Offset
		x.eachFrame(func(s *format.Scanner) {
			if s.Frame.Flags&format.FrameTransactional != 0 {
				got = append(got, s.Frame.BaseOffset)
			}
		})
		if !slices.Equal(got, want) {
			t.Errorf("%s, the flagged frames start at offsets %v, want %v", when, got, want)
		}
	}
	x.put(producerID(1), 1, 10, "from an earlier release") // it must not share the next batch's frame
	x.send(producerID(2), 1, 10, "small")
	x.send(producerID(2), 1, core.DirectWriteBytesMin, "large")
	x.roll(1)
	x.end(producerID(2), true)
	x.roll(4)
	expect("as written", x, 1, 2)
	expect("in a copy", x.copy(1<<20, func() {}), 1, 2)
	x.enableCompaction()
	x.compact()
	expect("after compaction", x)
}

func TestCompactionDropsAbortedBatchesAndKeepsTheirMarkers(t *testing.T) {
	x := newTransactionLog(t, 1, compactedSegments)
	x.transact(1, "a", true)
	x.transact(1, "a", false) // it must not replace the committed record
	x.transact(1, "b", true)
	x.transact(1, "b", true)
	x.roll(5)
	x.evict()
	x.compact()
	if got := x.stored(); got[0] != 0 || got[1] != 3 {
		t.Errorf("the log has the offsets %v, want it to start with 0 and 3", got)
	}
	if got := x.compactedMarkers(); !slices.Equal(got, []bool{false, true}) {
		t.Errorf("the markers' outcomes are %v, want the abort and the last commit", got)
	}
	x.checkAll()
	var before Stats
	for range 2 { // the first may still merge segments
		before = x.store.stats
		x.log.compaction.dropped = -1 // forces a pass
		x.compact()
	}
	if after := &x.store.stats; after.Compactions == before.Compactions || after.CompactWritten > before.CompactWritten {
		t.Errorf("%d more passes wrote %d bytes, want a pass that changes nothing",
			after.Compactions-before.Compactions, after.CompactWritten-before.CompactWritten)
	}
}

func TestCompactionDropsOldAbortsUnlessTheLogIsBeingCopied(t *testing.T) {
	x := newTransactionLog(t, 1, func(o *storeFixtureOptions) {
		compactedSegments(o)
		o.log.TombstoneNanos = 1
	})
	x.transact(1, "a", true)
	x.transact(1, "a", false)
	x.transact(1, "b", true)
	x.roll(5)
	x.evict()
	abortsAfter := func(wait int64) bool {
		x.tick(wait)
		for range 2 {
			x.log.compaction.dropped = -1 // forces a pass
			x.compact()
		}
		return slices.Contains(x.compactedMarkers(), false)
	}
	if !abortsAfter(0) {
		t.Fatal("the marker is gone, although a copy may have begun before the log was opened")
	}
	x.tick(2 * copyPauseMax)
	if x.copy(1<<20, func() {}); !abortsAfter(copyPauseMax) || x.log.MayResumeCopy(copyPauseMax) {
		t.Fatal("a copy can continue after the marker is gone")
	}
	if abortsAfter(2 * copyPauseMax) {
		t.Error("the marker is still there")
	}
	x.checkAll()
	x.copy(1<<20, func() {}).checkAll()
}

func TestCompactionWaitsForAnOpenTransaction(t *testing.T) {
	x := newTransactionLog(t, 1, compactedSegments)
	x.transact(1, "a", true)
	x.send(producerID(1), 1, 10, "a")
	x.roll(5)
	if x.compact(); x.store.stats.CompactRemoved > 0 {
		t.Fatal("compaction removed records after the start of an open transaction")
	}
	x.end(producerID(1), false) // only the table tells the pass about this marker
	x.compact()
	if got := x.stored(); got[0] != 0 || got[1] == 1 {
		t.Errorf("the log has the offsets %v, want 0 but not 1", got)
	}
}

func TestCompactionWaitsForAMarkerThatItCannotSee(t *testing.T) {
	x := newTransactionLog(t, 1, compactedSegments)
	x.transact(1, "a", true)
	x.send(producerID(1), 1, 10, "a")
	x.roll(5)
	x.end(producerID(1), false)
	x.evict()
	x.compact()
	x.checkAll()
	x.roll(4)
	x.end(0, true)
	x.compact()
	if got := x.stored(); got[0] != 0 || got[1] == 1 {
		t.Errorf("the log has the offsets %v, want 0 but not 1", got)
	}
}

func TestCompactionLeavesBatchesWhoseMarkerIsLost(t *testing.T) {
	x := newTransactionLog(t, 1, tinySegments)
	x.transact(1, "a", true)
	x.send(producerID(1), 1, 10, "a")
	x.roll(2)
	marker := x.end(producerID(1), false)
	x.roll(1)
	x.evict()
	x.roll(2)
	x.options.log.Compact = true
	x.reboot(true, func() { x.corrupt(marker); x.removeIndexes() })
	x.roll(4)
	x.end(0, true)
	x.compact()
	if got, err := x.visibleConfirmed(0, 1<<20); !slices.Equal(got, []core.Offset{0}) || !errors.Is(err, errMarkerLost) ||
		x.store.stats.CompactRemoved == 0 || x.log.segments[0].header.ReplacesNext != 0 {
		t.Errorf("offsets %v are visible and the error is %v, want offset 0 and a lost marker in an unchanged segment", got, err)
	}
}

// copyWhileCompacting copies a log whose aborted record is at offset 0. The source is compacted after
// the first piece, and then calls compacted with the abort marker.
func copyWhileCompacting(t *testing.T, compacted func(x *transactionLog, marker []byte)) *transactionLog {
	x, marker := abortedLongAgo(t, tinySegments)
	x.roll(3) // compaction needs two state files that were verified since the restart
	x.end(0, true)
	pieces := 0
	to := x.copy(1, func() {
		if pieces++; pieces == 4 {
			x.enableCompaction()
			if x.compact(); x.stored()[0] == 0 {
				t.Fatal("the source still has the aborted record")
			}
			compacted(x, marker)
		}
	})
	if to.options.log.Compact = true; to.stored()[0] != 0 {
		t.Fatal("the copy did not get the aborted record")
	}
	return to
}

func TestACopyGetsTheMarkerOfABatchThatCompactionHasDropped(t *testing.T) {
	copyWhileCompacting(t, func(*transactionLog, []byte) {}).checkAll()
}

func TestACopyNoticesAMarkerLostFromACompactedSegment(t *testing.T) {
	copyWhileCompacting(t, (*transactionLog).corrupt).expectUnknownOutcome("in the copy")
}

func TestOnlyACommittedTombstoneDeletesItsKey(t *testing.T) {
	x := newTransactionLog(t, 1, func(o *storeFixtureOptions) { compactedSegments(o); o.log.TombstoneNanos = 1 })
	x.put(0, 1, 10, "kept", "deleted")
	x.send(producerID(1), 1, tombstones, "kept")
	x.send(producerID(2), 1, tombstones, "deleted")
	x.send(producerID(1), 1, 10, "deleted")
	x.roll(5)
	if x.compact(); x.store.stats.CompactRemoved > 0 {
		t.Fatal("a tombstone took effect while its transaction was open")
	}
	x.end(producerID(2), true)
	x.end(producerID(1), false)
	for range 2 { // the second pass drops the tombstone
		x.roll(4)
		x.evict()
		x.compact()
		x.checkAll()
	}
	if got := x.stored(); got[0] != 0 || got[1] < 5 {
		t.Errorf("the log has the offsets %v, want only the first of the first five", got)
	}
	if got := x.compactedMarkers(); !slices.Contains(got, false) {
		t.Errorf("the markers' outcomes are %v, want the abort to outlive the tombstone", got)
	}
}

// A pass may stop learning keys in the middle of a segment, but it rewrites all of that segment.
func TestAPartlyCompactedSegmentKeepsItsLaterAborts(t *testing.T) {
	const lag = 1000 * compactNanosDefault
	x := newTransactionLog(t, 1, func(o *storeFixtureOptions) { tinySegments(o); o.log.CompactLagMinNanos = lag })
	x.transact(1, "a", true)
	x.transact(1, "a", true)
	x.clock.advance(lag)
	x.tick(1)
	x.transact(1, "a", false)
	x.send(producerID(1), 1, 10, "a")
	x.roll(2)
	x.end(producerID(1), false)
	x.evict()
	x.roll(2)
	x.reboot(true, func() {}) // the segments' ages are now unknown, so the pass has to find the limit
	x.roll(4)
	x.end(0, true)
	x.enableCompaction()
	x.compact()
	if h := &x.log.segments[0].header; h.Clean.Next() != 2 {
		t.Fatalf("the log is compacted up to offset %d, want 2", h.Clean.Next())
	}
	x.checkAll()
	x.tick(lag)
	x.compact()
	x.reboot(true, x.removeIndexes)
	if got := x.checkAll(); got[0] != 1 {
		t.Errorf("offsets %v are visible, want the committed record at 1 first", got)
	}
}

// spreadRuns writes runs that span segments, each of which becomes an output of its own. The keys look
// like those of Kafka's control records.
func (x *transactionLog) spreadRuns() {
	for i := range 6 {
		key := string([]byte{0, 0, 0, byte(i % 2)})
		x.send(producerID(i), 1, 9<<10, key, fmt.Sprint("first ", i))
		x.roll(1)
		if x.send(producerID(i), 1, 10, key); i > 0 {
			x.end(producerID(i-1), i%3 == 1)
		}
	}
	x.end(producerID(5), false)
	x.evict()
	x.roll(3)
	x.end(0, true)
}

func TestARestartAtAnyStepOfACompactionKeepsEveryOutcome(t *testing.T) {
	for turns, done := 0, false; !done; turns++ {
		x := newTransactionLog(t, 1, tinySegments)
		x.spreadRuns()
		x.enableCompaction()
		x.clock.advance(compactNanosDefault)
		if x.store.Tick(x.clock.mono); !x.store.compactor.running {
			t.Fatal("no pass has started")
		}
		for range turns {
			x.turn()
		}
		if done = !x.store.compactor.running; done && turns < 4 {
			t.Fatalf("the pass took %d turns, want one for each of several outputs", turns)
		}
		x.fs = x.fs.Crash(uint64(turns), mem.CrashOptions{})
		x.reopen()
		x.checkAll()
		x.roll(3)
		x.end(0, true)
		x.compact()
		x.checkAll()
	}
}

func TestReplayOfACompactedLogFindsNoLostRecordsOrMarkers(t *testing.T) {
	for _, only := range []bool{true, false} {
		x := newTransactionLog(t, 1, func(o *storeFixtureOptions) { compactedSegments(o); o.log.OnlyReplica = only })
		x.spreadRuns()
		x.compact()
		x.reboot(true, func() { x.loseState() })
		x.checkAll()
		first := x.log.segments[0]
		x.roll(3)
		if err := x.store.Trim(x.log, x.log.end); err != nil {
			t.Fatal(err)
		}
		x.sync()
		x.until("the removal of a segment", func() bool { x.tick(1e9); return x.log.segments[0] != first })
		// Group state may be lost, so another replica should still repair this one.
		if got := x.log.CorruptRanges(); only && len(got) > 0 || !only && (len(got) != 1 || got[0].Cause != errStateLost) {
			t.Errorf("only replica %t: the corrupt ranges are %+v", only, got)
		}
	}
}

func TestReplayNoticesAMarkerLostFromACompactedSegment(t *testing.T) {
	x, marker := abortedLongAgo(t, func(o *storeFixtureOptions) { compactedSegments(o); o.log.OnlyReplica = true })
	x.roll(3)
	x.end(0, true)
	x.compact()
	x.reboot(true, func() { x.corrupt(marker); x.loseState() })
	if got := x.log.CorruptRanges(); len(got) != 1 || x.log.segments[0].header.ReplacesNext == 0 {
		t.Errorf("the corrupt ranges are %+v, want one in a compacted log", got)
	}
}
