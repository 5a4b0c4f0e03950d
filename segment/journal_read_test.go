package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A transient read error in the journal at startup is not a torn write. Nothing is truncated or
// overwritten, and the next startup recovers every acked record.
func TestStartupRejectsAnUnreadableJournal(t *testing.T) {
	long(t)
	rejected := 0
	for n := range 36 {
		skip, count := n%3, 2+n/3
		r := newFixture(t, nil)
		o := r.serve(16)[0]
		for i := range 6 {
			o.append(1+i%3, 300)
			r.settle()
		}
		history, end := o.history, o.log.DurableOffset()
		r.fs = r.fs.Kill(1)
		// A failed read is retried block by block, so the fault has to hit many blocks.
		r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "*.jnl", Skip: skip, Count: count})
		err := r.tryStart()
		if err != nil && !errors.Is(err, format.ErrUnreadable) {
			t.Fatalf("read %d: %v", skip, err)
		}
		if err == nil { // the error may surface later, when the partition reads its frames
			o, err = r.tryOpen(16)
		}
		if err != nil {
			rejected++
			r.fs = r.fs.Kill(1)
			r.start()
			o = r.open(16)
		}
		o.history = history
		r.store.Start()
		o.append(1, 300) // must not overwrite the unreadable data
		r.settle()
		if got := o.log.EndOffset(); got != end+1 || len(o.log.CorruptRanges()) > 0 {
			t.Fatalf("read %d: the log ends at %d with damage %v, %d was acknowledged before the last record",
				skip, got, o.log.CorruptRanges(), end)
		}
		o.check(0)
	}
	if rejected == 0 {
		t.Fatal("no read that failed was noticed")
	}
}
