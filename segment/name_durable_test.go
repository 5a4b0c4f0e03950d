package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Recovery rewrites the frames after a hole to a new segment, then crashes before the segment's
// directory entry is durable. A later startup finds that segment and treats its frames as durable.
// From then on, the segment must survive a power failure.
func TestNameOfARewrittenSegmentIsDurable(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log.Durability = core.DurabilityBatch
		o.store.FlushBytes = 16 << 10
	})
	owners := r.serve(16, 17)
	o := owners[0]
	o.append(1, 100)
	r.settle()
	for range 3 {
		for range 9 {
			o.append(1, 2000) // every few appends trigger a segment write
			r.turn()
		}
		r.settle()
	}
	// The second write never reached the disk, the later ones did, and the journal has them all.
	lost := o.log.segments[0].path
	r.fs = r.fs.Kill(1)
	r.patch(lost, format.FileHeaderBytes+core.DiskAlignment, make([]byte, 2*core.DiskAlignment))
	failed := r.fs.Inject(&mem.Fault{Kind: core.DiskSyncDir, Path: fixtureIdentity(16).dir()})
	r.start()
	o = r.open(16)
	r.open(17)
	if failed.Hits() == 0 || len(o.log.segments) != 2 || o.log.end != 28 {
		t.Fatalf("nothing was written to a new segment: %d segments, %d records",
			len(o.log.segments), o.log.end)
	}
	r.store.Start()
	r.recycleAll(r.owners[17])
	r.recycleAll(r.owners[17])
	r.crash(2, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop, InFlight: mem.FateDrop})
	o = r.open(16)
	if len(o.log.CorruptRanges()) > 0 || o.log.end < 28 {
		t.Fatalf("after a power cut %d of 28 records are there, with damage %v", o.log.end,
			o.log.CorruptRanges())
	}
}
