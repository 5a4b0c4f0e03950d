package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// An fsync fails and the process exits. The next startup reads the unsynced data from the page
// cache, and its own fsync succeeds without writing it to disk. Anything that it serves or acks
// again must still survive a power failure.
func TestFailedSyncIsNotTrustedAfterARestart(t *testing.T) {
	for name, c := range map[string]struct {
		size int
		path string
	}{"journal": {100, "*.jnl"}, "segment": {100 << 10, "topics/*.log"}} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(t, nil)
			o := r.serve(16)[0]
			o.append(1, 100)
			r.settle()
			o.append(1, c.size)
			r.settle()
			acked := o.log.DurableOffset()
			failed := r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: c.path})
			o.append(1, c.size)
			for range 1000 {
				if failed.Hits() > 0 {
					break
				}
				r.turn()
			}
			if failed.Hits() == 0 {
				t.Fatal("no sync failed")
			}
			r.kill(0)
			o = r.open(16)
			r.store.Start()
			r.settle()
			shown := o.log.DurableOffset()
			if shown <= acked {
				t.Fatalf("the start shows %d records, %d were acknowledged: what was written is not in the cache",
					shown, acked)
			}
			r.crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
				InFlight: mem.FateDrop})
			o = r.open(16)
			if got := o.log.DurableOffset(); got < shown || len(o.log.CorruptRanges()) > 0 {
				t.Errorf("after the power cut %d records with damage %v, %d were shown", got,
					o.log.CorruptRanges(), shown)
			}
		})
	}
}

// An fsync fails while acknowledged entries are copied from the journal to a segment, and the process
// is killed before it sees the error. The next process finds the entries in the segment's cached
// pages. They must survive a power failure after the journal has dropped them.
func TestFailedSyncOfJournaledEntriesIsNotTrustedAfterAKill(t *testing.T) {
	for skip := range 4 {
		r := newFixture(t, nil)
		owners := r.serve(16, 17)
		o := owners[0]
		failed := r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: fixtureIdentity(16).dir() + "/*.log*", Skip: skip})
		r.until("the failed fsync", func() bool {
			if failed.Hits() == 0 {
				_ = o.tryAppend(2, 3000, core.DurabilitySync) // rejected while the journal is full
			}
			return failed.Hits() > 0
		})
		acked := o.log.DurableOffset()
		r.kill(0)
		r.open(16)
		driver := r.open(17)
		r.store.Start()
		r.recycleAll(driver)
		r.crash(1, dropAll)
		o = r.open(16)
		if end := o.log.EndOffset(); acked == 0 || end < acked {
			t.Fatalf("fsync %d failed: the log ends at %d, and %d records were acknowledged", skip, end, acked)
		}
		r.store.Start()
		for at := core.Offset(0); at < acked; at += 2 {
			if _, err := o.read(at, at+2, 1); err != nil {
				t.Fatalf("fsync %d failed: read offset %d: %v", skip, at, err)
			}
		}
		if n := r.store.stats.Corruptions; n > 0 {
			t.Errorf("fsync %d failed: recovery found %d corruptions, want none", skip, n)
		}
	}
}
