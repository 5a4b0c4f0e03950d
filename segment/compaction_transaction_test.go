package segment

import (
	"errors"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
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

// compactedMarkers returns the outcomes of the markers in the compacted segments.
func (x *transactionLog) compactedMarkers() (commits []bool) {
	for _, g := range x.log.segments {
		f, err := x.fs.OpenRead(g.path)
		if err != nil {
			x.t.Fatal(err)
		}
		var s format.Scanner
		for _ = s.Open(f, g.position, &g.header); g.header.ReplacesNext != 0 && s.Next(); {
			if m := new(format.Marker); s.Frame.Kind == format.FrameMarker && m.Parse(s.Payload) == nil {
				commits = append(commits, m.Commit)
			}
		}
		f.Close()
	}
	return commits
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
	if got, err := x.visible(0, 1<<20); !slices.Equal(got, []core.Offset{0}) || !errors.Is(err, errMarkerLost) ||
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
			x.options.log.Compact = true
			x.store.SetOptions(x.log, x.logOptions())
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
