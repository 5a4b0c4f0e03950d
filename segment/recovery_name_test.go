package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// forgetAll is a power failure that loses everything unsynced, including directory entries.
var forgetAll = mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop}

// A killed process leaves directory entries that are visible but not durable. The next process
// syncs them before it stores anything in those files.
func TestNamesOfAKilledProcessBecomeDurable(t *testing.T) {
	for seed := range uint64(10) {
		r := newFixture(t, nil)
		o := r.serve(16)[0]
		// The segment and its header exist, but its directory is not synced, so the first write
		// waits.
		slow := r.fs.Inject(&mem.Fault{Kind: core.DiskSyncDir, Path: o.log.id.dir(),
			Action: mem.FaultDelay, Delay: 1 << 40, Count: -1})
		for i := 0; i < 20 && slow.Hits() == 0; i++ {
			o.append(1, 100<<10)
			for range 20 {
				r.turn()
			}
		}
		if slow.Hits() == 0 {
			t.Fatal("no segment was begun")
		}
		acked := o.log.DurableOffset()
		r.fs.ClearFaults()
		r.kill(seed)
		o = r.open(16)
		r.store.Start()
		for range 10 { // the segment exists now, so these bypass the journal
			o.append(1, 100<<10)
			r.settle()
		}
		end := o.log.DurableOffset()
		if end != o.log.EndOffset() || end <= acked {
			t.Fatalf("durable up to %d of %d, before the kill up to %d", end, o.log.EndOffset(),
				acked)
		}
		r.crash(seed, forgetAll)
		o = r.open(16)
		if o.log.EndOffset() != end {
			t.Fatalf("seed %d: the log ends at %d after the loss of power; acked up to %d", seed,
				o.log.EndOffset(), end)
		}
	}
}

// A killed process can also leave unsynced the files in meta/ that select the current shard layout.
// The next process syncs them before it relies on them.
func TestLayoutOfAKilledProcessBecomesDurable(t *testing.T) {
	r := newFixture(t, nil)
	r.serve(16)[0].append(3, 100)
	r.settle()
	r.stop()
	r.fs.Inject(&mem.Fault{Kind: core.DiskSyncDir, Path: format.MetaDir})
	if err := r.tryStart(); err == nil {
		t.Error("a start went on although the names in meta/ could not be made durable")
	}
	if err := r.tryStart(); err != nil {
		t.Error(err)
	}
}
