package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A log's corrupt ranges stay sorted and disjoint, and each is counted once, regardless of the
// order of discovery. Readers skip the first range reported to them, so a range that is out of
// order would be hit repeatedly.
func TestCorruptRangesStaySortedAndDisjoint(t *testing.T) {
	r := newFixture(t, nil)
	l := r.serve(16)[0].log
	gap := func(start, next core.Offset) { _ = r.store.recordMissing(l, start, next, errNoFrame) }
	read := func(start, next core.Offset) {
		r.store.recordCorruption(l, CorruptRange{Start: start, Next: next, Cause: format.ErrFramePayload},
			msgCorruptRead)
	}
	gap(50, 60)
	read(10, 20)
	gap(52, 55)
	gap(15, 30)
	gap(5, 5) // at least the offset that was asked for
	read(50, 60)
	want := [][2]core.Offset{{5, 6}, {10, 30}, {50, 60}}
	got := l.CorruptRanges()
	if len(got) != len(want) {
		t.Fatalf("damage %v, want %v", got, want)
	}
	for i, d := range got {
		if d.Start != want[i][0] || d.Next != want[i][1] || d.FoundAt != r.clock.wall {
			t.Errorf("range %d is [%d, %d), found %d; want %v", i, d.Start, d.Next, d.FoundAt,
				want[i])
		}
	}
	if n := r.store.Stats().Corruptions; n != 3 {
		t.Errorf("%d damages are counted, want 3", n)
	}
}
