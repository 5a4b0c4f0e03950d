package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// The store scrubs its sealed segments within its I/O budget, finds a bit flip that no reader has
// hit, and reports only that range as corrupt.
func TestStoreScrubs(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 64 << 10}
		o.store.CacheBytes = 128 << 10
		o.store.ScrubBytesPerSecond = 10 << 20
		o.store.ScrubNanos = 1 // one pass after the other
	})
	r.serve(16, 17)
	for range 100 {
		for _, id := range []core.PartitionID{16, 17} {
			o := r.owners[id]
			for o.tryAppend(2, 2000, core.DurabilitySync) != nil {
				r.tick(1e6)
			}
		}
		r.settle()
	}
	round := func() {
		for want := r.store.stats.ScrubPasses + 2; r.store.stats.ScrubPasses < want; {
			r.tick(1e9)
		}
	}
	round()
	if r.store.stats.ScrubRecords != 0 || r.store.stats.ScrubBytes == 0 {
		t.Fatalf("%+v", r.store.stats)
	}
	o := r.owners[17]
	g := o.log.segments[1]
	f, err := r.fs.Open(g.path)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, core.DiskAlignment)
	at := g.position / 2 &^ (core.DiskAlignment - 1)
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatal(err)
	}
	b[1000] ^= 1
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
	round()
	corrupted := o.log.CorruptRanges()
	if r.store.stats.ScrubRecords == 0 || len(corrupted) != 1 ||
		len(r.owners[16].log.CorruptRanges()) != 0 {
		t.Fatalf("%+v %+v", r.store.stats, corrupted)
	}
	d := corrupted[0]
	if d.Start < g.header.BaseOffset || d.Next > g.next || d.Start >= d.Next {
		t.Fatalf("%+v in a segment of [%d, %d)", d, g.header.BaseOffset, g.next)
	}
	var corrupt *CorruptError
	if _, err := o.read(d.Start, d.Next, 1<<20); !errors.As(err, &corrupt) {
		t.Fatal(err)
	}
	if _, err := o.read(0, d.Start, 1<<20); err != nil {
		t.Fatal(err)
	}
	if _, err := o.read(d.Next, o.log.EndOffset(), 1<<20); err != nil {
		t.Fatal(err)
	}
	// The same corruption is reported only once, however often it is found.
	round()
	if len(o.log.CorruptRanges()) != 1 {
		t.Fatalf("%+v", o.log.CorruptRanges())
	}
	// Within the budget: over ten quiet seconds it reads ten seconds' worth at most.
	before := r.store.stats.ScrubBytes
	for range 100 {
		r.tick(1e8)
	}
	if n := r.store.stats.ScrubBytes - before; n == 0 || n > 110<<20 {
		t.Fatalf("read %d bytes in ten seconds", n)
	}
}

func TestStoreScrubCanBeDisabled(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 64 << 10}
		o.store.ScrubNanos = -1
	})
	o := r.serve(16)[0]
	for range 50 {
		o.append(2, 2000)
		r.settle()
	}
	for range 20 {
		r.tick(1e9)
	}
	if r.store.stats.ScrubBytes != 0 {
		t.Fatal("it reads although it is off")
	}
}

func TestScrubRateFollowsTheStoredBytesUnlessItIsSet(t *testing.T) {
	const day = 24 * 3600e9
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	for range 3 {
		o.append(1, 300<<10)
		r.settle()
	}
	scrubber := &r.store.scrubber
	for _, c := range []struct{ stored, set, interval, wantMB int64 }{
		{1e9, 0, day, 8},
		{7.68e12, 0, day, 118},
		{7.68e12, 0, 7 * day, 16},
		{7.68e12, 0, 60e9, 118},
		{7.68e12, 8 << 20, day, 8},
	} {
		r.store.options.ScrubBytesPerSecond, r.store.options.ScrubNanos = c.set, c.interval
		o.log.sealed.Position, scrubber.lastPassStart = c.stored, 0
		if !scrubber.maybeStartPass() || scrubber.bytesPerSecond()/1e6 != c.wantMB {
			t.Errorf("%+v: got %d bytes per second", c, scrubber.bytesPerSecond())
		}
	}
}

// newOutpacedScrubber returns a store with two logs, and a function that adds a segment to the first one
// and then lets the scrubber read less than that.
func newOutpacedScrubber(t *testing.T) (r *fixture, grow func()) {
	r = newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilitySync, SegmentBytes: 64 << 10}
		o.store.ScrubBytesPerSecond, o.store.ScrubNanos = 200<<10, -1
	})
	owners := r.serve(16, 17)
	for range 10 {
		for _, o := range owners {
			o.append(1, 300<<10)
			r.settle()
		}
	}
	return r, func() {
		owners[0].append(1, 300<<10)
		r.settle()
		r.tick(1e9)
	}
}

func TestScrubbingGetsPastALogThatGrowsFasterThanItIsRead(t *testing.T) {
	for name, begin := range map[string]func(*fixture){
		"pass": func(r *fixture) { r.store.options.ScrubNanos = scrubNanosDefault },
		"request": func(r *fixture) {
			r.store.Verify(r.owners[16].log)
			r.store.Verify(r.owners[17].log)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, grow := newOutpacedScrubber(t)
			stored := r.owners[16].log.sealedBytes() + r.owners[17].log.sealedBytes()
			begin(r)
			for range 90 {
				grow()
			}
			if r.owners[17].log.scrub.at == 0 {
				t.Errorf("the second log was never scrubbed; the pass is at %+v", r.store.scrubber.pass)
			}
			if read := int64(r.store.stats.ScrubBytes); read < stored {
				t.Errorf("%d of %d bytes were read", read, stored)
			}
		})
	}
}

func TestScrubRateRisesWhenTheDiskFillsDuringAPass(t *testing.T) {
	r, grow := newOutpacedScrubber(t)
	r.store.options.ScrubBytesPerSecond, r.store.options.ScrubNanos = 0, scrubNanosDefault
	grow()
	r.owners[17].log.sealed.Position = 7.68e12
	r.tick(3600e9)
	if rate := r.store.scrubber.bytesPerSecond(); rate/1e6 != 118 {
		t.Errorf("got %d bytes per second, want 118 MB", rate)
	}
}
