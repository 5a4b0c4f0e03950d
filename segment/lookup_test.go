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

func TestLookupNeverSkipsRecordsThatLookCorrupt(t *testing.T) {
	r, o := stateFixture(t)
	for range 8 {
		o.append(1, 3000)
		o.log.writing.flushIndex = o.log.index
		r.store.logs.kick(o.log)
		r.store.Flush(r.clock.mono)
		r.settle()
	}
	r.lookup(o.log, 0) // loads the indexes
	g := o.log.active()
	intact, err := format.ReadFile(r.fs, g.path, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	for at := int64(format.FileHeaderBytes); at < g.position; at += core.DiskAlignment {
		r.patch(g.path, at+1000, []byte("wrong bytes"))
		for _, wanted := range o.history {
			if got := r.lookup(o.log, batchTimestamp(wanted)); got.Offset < 0 || got.Offset > wanted.base {
				t.Errorf("with wrong bytes at %d, the lookup found offset %d, want %d or an earlier one", at, got.Offset, wanted.base)
			}
		}
		r.patch(g.path, at, intact[at:at+core.DiskAlignment])
	}
}

func TestLookupTrustsNoIndexThatWasBuiltAroundAReadError(t *testing.T) {
	for _, seconds := range []int{0, 40} { // before and after the bad sector is confirmed
		r, o, g, _ := coldFixture(t)
		wanted := o.history[g.next/2-1] // the segment's last batch
		want := r.lookup(o.log, batchTimestamp(wanted))
		r.store.indexes.drop(g)
		g.statsKnown = false
		if err := r.fs.Remove(g.stem() + format.IndexExtension); err != nil {
			t.Fatal(err)
		}
		r.fs.Inject(badSector(g.path, g.position-1))
		u := &fixtureLookup{}
		r.store.LookupTime(o.log, batchTimestamp(wanted), u)
		if r.until("the lookup", func() bool { return u.done }); !errors.Is(u.err, ErrReadFailed) || len(o.log.CorruptRanges()) > 0 {
			t.Fatalf("got %+v, %v and the corrupt ranges %v, want only a read error", u.found, u.err, o.log.CorruptRanges())
		}
		if saved, _ := format.FileExists(r.fs, g.stem()+format.IndexExtension); saved {
			t.Error("the incomplete index was saved")
		}
		for range seconds {
			r.tick(1e9)
		}
		r.fs.ClearFaults()
		for range 14 {
			r.tick(1e9)
		}
		if got := r.lookup(o.log, batchTimestamp(wanted)); got != want {
			t.Errorf("after %d seconds of errors, got %+v, want %+v", seconds, got, want)
		}
	}
}
