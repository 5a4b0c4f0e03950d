package segment

import (
	"cmp"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// Intact groups may follow a torn one. Recovery ends the journal at the torn group and discards
// them. They stay in the file, and the next recovery must not treat them as evidence of lost data.
func TestDiscardedJournalWritesAreNotCorruption(t *testing.T) {
	beyond := 0
	for seed := range uint64(40) {
		r := newFixture(t, func(o *storeFixtureOptions) {
			o.log = LogOptions{Durability: core.DurabilityBatch, FlushNanos: 1e18}
		})
		o := r.serve(16)[0]
		r.settle()
		for i := range 6 {
			if err := o.tryAppend(1+i%3, 200+int(seed)*20, core.DurabilityBatch); err != nil {
				t.Fatal(err)
			}
			r.settle()
		}
		r.crash(seed, mem.CrashOptions{})
		o = r.open(16)
		r.store.Start()
		if r.store.stats.JournalCorruptions != 0 {
			t.Fatalf("seed %d: a torn end is called damage", seed)
		}
		if err := o.tryAppend(1, 100, core.DurabilitySync); err != nil {
			// Once this is synced, the journal records higher sequence numbers as synced.
			t.Fatal(err)
		}
		r.settle()
		end := o.log.EndOffset()
		r.crash(seed, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
			InFlight: mem.FateDrop})
		for _, g := range journalGroupsOf(t, r) {
			if g.Void {
				beyond++
			}
		}
		o = r.open(16)
		r.store.Start()
		if r.store.stats.JournalCorruptions != 0 {
			t.Fatalf("seed %d: groups that the first recovery cut are called damage by the second",
				seed)
		}
		if got := o.log.EndOffset(); got != end || len(o.log.CorruptRanges()) > 0 {
			t.Fatalf("seed %d: the log ends at %d with damage %v, want %d and none", seed, got,
				o.log.CorruptRanges(), end)
		}
	}
	if beyond == 0 {
		t.Fatal("no crash left a whole group behind a torn one: the test tests nothing")
	}
}

// journalGroupsOf are the groups of the store's first journal file, as a replay sees them.
func journalGroupsOf(t *testing.T, r *fixture) []replay.Group {
	t.Helper()
	f, err := replay.ReadFile(r.dataDir.Journal(0), r.dataDir.Journal(0).Listed[0])
	if err != nil {
		t.Fatal(err)
	}

	slices.SortFunc(f.Groups, func(a, b replay.Group) int {
		return cmp.Compare(a.Sequence, b.Sequence)
	})
	replay.VoidGroups(f.Groups)
	return f.Groups
}
