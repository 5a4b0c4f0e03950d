package segment

import "testing"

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
