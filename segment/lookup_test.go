package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

func TestLookupFindsARecordThatReachesItsSegmentDuringTheSearch(t *testing.T) {
	r, o := stateFixture(t)
	startWrite := func() {
		o.log.writing.flushIndex = o.log.index
		r.store.logs.kick(o.log)
		r.store.Flush(r.clock.mono)
	}
	o.append(1, 10)
	startWrite()
	r.settle()
	r.lookup(o.log, 0) // loads the indexes
	o.append(1, 10)
	r.settle()
	last := o.history[len(o.history)-1]
	if startWrite(); o.log.writtenOffset() != last.base {
		t.Fatalf("the segment ends at offset %d, want %d", o.log.writtenOffset(), last.base)
	}
	if got := r.lookup(o.log, batchTimestamp(last)); got.Offset != last.base {
		t.Fatalf("got offset %d, want %d", got.Offset, last.base)
	}
}

func TestLookupNeverSkipsRecordsThatItCannotRead(t *testing.T) {
	r, o := stateFixture(t)
	for range 8 {
		o.append(1, 3000)
		o.log.writing.flushIndex = o.log.index
		r.store.logs.kick(o.log)
		r.store.Flush(r.clock.mono)
		r.settle()
	}
	r.lookup(o.log, 0) // loads the indexes
	wanted, failed := o.history[3], 0
	for i := range 36 {
		r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Skip: i / 6, Count: 1 + i%6})
		u := &fixtureLookup{}
		r.store.LookupTime(o.log, batchTimestamp(wanted), u)
		r.until("the lookup", func() bool { return u.done })
		r.fs.ClearFaults()
		if errors.Is(u.err, format.ErrUnreadable) {
			failed++
		} else if u.err == nil && u.found.Offset != wanted.base {
			t.Fatalf("with fault %d, the lookup found offset %d, want %d or an error", i, u.found.Offset, wanted.base)
		}
	}
	if failed == 0 {
		t.Error("no read error hit the records")
	}
}
