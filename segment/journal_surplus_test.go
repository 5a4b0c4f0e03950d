package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// Each change of the shard count copies the live data to journals of twice that size. They must
// shrink back afterward, or each change would find more live data and grow them further.
func TestJournalShrinksBackToItsSize(t *testing.T) {
	long(t)
	r := newFixture(t, nil)
	r.serve(16)
	size := r.store.dataDir.JournalFiles
	o := r.owners[16]
	shards, most := 1, 0
	for range 12 {
		for range 120 {
			o.append(10, 2000)
			r.settle()
		}
		history := o.history
		shards = 3 - shards
		r.options.dataDir.Shards, r.options.shard = shards, core.ShardOf(16, shards)
		r.crash(1, mem.CrashOptions{})
		o = r.open(16)
		o.history = history
		r.store.Start()
		most = max(most, len(r.store.journal.live)+len(r.store.journal.free))
		for range 120 {
			o.append(10, 2000)
			r.settle()
			r.tick(1e9)
		}
	}
	history := o.history
	r.crash(1, mem.CrashOptions{})
	o = r.open(16)
	o.history = history
	r.store.Start()
	r.settle()
	j := r.store.journal
	if files := len(j.live) + len(j.free) + len(j.preparer.queue); files > size+1 {
		t.Fatalf("%d journal files, %d live; there should be %d (there were up to %d)", files,
			len(j.live), size, most)
	}
	o.check(0)
}
