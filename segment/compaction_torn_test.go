package segment

import (
	"bytes"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

func TestStoreCompactsAfterATornWrite(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 256 << 10, Compact: true,
			TombstoneNanos: 60e9}
		o.store.ScrubBytesPerSecond, o.store.ScrubNanos = 10<<20, 1
	})
	o := r.serve(16)[0]
	large := make([]byte, 70<<10) // bypasses the journal
	stale, torn := []byte("stale value"), bytes.Repeat([]byte("x"), 1024)
	o.appendKeyed("kept", stale)
	o.appendKeyed("erased", stale)
	r.settle()
	o.appendKeyed("filler", large)
	r.settle()
	o.appendKeyed("kept", []byte("new"))
	o.appendKeyed("erased", nil)
	r.settle()

	// The next frame shares a block with the previous one. Its write is torn at a sector boundary.
	name := o.log.active().path
	r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "topics/*", Action: mem.FaultDelay, Delay: 1000, Count: -1})
	o.appendKeyed("torn", torn)
	o.appendKeyed("filler", large)
	r.until("the segment write", func() bool { return bytes.Contains(r.readAll(name), torn) })
	r.fs.ClearFaults()
	r.fs = r.fs.Crash(1, mem.CrashOptions{Data: mem.FateKeep, InFlight: mem.FateDrop, Entries: mem.FateKeep})
	file := r.readAll(name)
	cut := (bytes.Index(file, torn) + 512) &^ 511
	r.patch(name, int64(cut), make([]byte, len(file)-cut))
	r.start()
	o = r.reopen(16)[0]
	r.settle()
	o.appendKeyed("filler", large)
	r.settle()
	if !formattest.ScanBytes(t, r.readAll(name), nil).Torn {
		t.Fatal("test setup: recovery left no discarded frame in the segment")
	}

	for range 30 {
		r.tick(1e9)
	}
	if s := r.store.Stats(); s.ScrubPasses == 0 || s.ScrubBytes == 0 || s.Compactions != 0 {
		t.Fatalf("test setup: want a scrub before the first compaction: %+v", s)
	} else if s.ScrubRecords != 0 || s.ScrubFiles != 0 || s.ScrubIndexes != 0 || len(o.log.CorruptRanges()) != 0 {
		t.Fatalf("the scrubber reports corruption: %+v, %+v", o.log.CorruptRanges(), s)
	}

	for range 40 {
		o.appendKeyed("filler", large)
		r.settle()
		r.tick(20e9)
	}
	last, _ := o.keys()
	if _, ok := last["erased"]; ok || last["kept"] != "new" {
		t.Errorf("deleted key present: %v, kept value: %q; want false and \"new\"", ok, last["kept"])
	}
	if all, err := o.read(0, o.log.EndOffset(), 1<<20); err != nil || bytes.Contains(all, stale) {
		t.Errorf("an overwritten value is still in the log, or the read failed: %v", err)
	}
	r.verify()
}
