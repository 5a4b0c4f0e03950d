package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A transient read error during a shard count change must not cause a partial copy of the journal,
// because the old journal is deleted afterward.
func TestShardChangeKeepsUnreadableData(t *testing.T) {
	rejected := 0
	for skip := range 24 {
		r := newFixture(t, nil)
		o := r.serve(16)[0]
		for i := range 12 {
			o.append(1+i%3, 300)
			r.settle()
		}
		history, end := o.history, o.log.DurableOffset()
		if skip%2 == 0 {
			r.stop()
		}
		r.fs = r.fs.Kill(1)
		// Fail twice, because a failed read is retried block by block.
		fault := r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "*.jnl", Skip: skip, Count: 2})
		r.options.dataDir.Shards, r.options.shard = 2, core.ShardOf(16, 2)
		if err := r.tryStart(); err != nil {
			if !errors.Is(err, format.ErrUnreadable) && fault.Hits() == 0 {
				t.Fatalf("read %d: %v", skip, err)
			}
			rejected++
			r.fs = r.fs.Kill(1)
			r.start()
		}
		o, err := r.tryOpen(16)
		if err != nil {
			// The fault hit this read. The error is reported and nothing was modified.
			rejected++
			r.fs = r.fs.Kill(1)
			r.start()
			o = r.open(16)
		}
		o.history = history
		r.store.Start()
		r.settle()
		if got := o.log.EndOffset(); got != end || len(o.log.CorruptRanges()) > 0 {
			t.Fatalf("read %d: the log ends at %d with damage %v, %d was acknowledged", skip, got,
				o.log.CorruptRanges(), end)
		}
		o.check(0)
	}
	if rejected == 0 {
		t.Fatal("no read that failed was noticed")
	}
}
