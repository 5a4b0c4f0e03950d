package segment

import (
	"bytes"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

// compactedFixture serves one compacted log with small segments.
func compactedFixture(t *testing.T, options LogOptions) (*fixture, *storeFixtureOwner) {
	options.Durability, options.SegmentBytes, options.Compact = core.DurabilitySync, 64<<10, true
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = options
		o.store.StateBytes = 16 << 10
		o.store.CacheBytes = 64 << 10
	})
	return r, r.serve(16)[0]
}

// pass lets the duration d elapse, one minute at a time.
func (r *fixture) pass(d time.Duration) {
	for range d / time.Minute {
		r.tick(int64(time.Minute))
		r.settle()
	}
}

// overwrite fills several segments with values of ten keys, and returns the number of records.
func (o *storeFixtureOwner) overwrite() int {
	const records = 1000
	for i := range records {
		o.appendKeyed(fmt.Sprint("key-", i%10), make([]byte, 400))
		if o.fixture.settle(); i%20 == 0 {
			o.fixture.tick(1e6)
		}
	}
	return records
}

// restart kills the store, checks its files, and opens the log again.
func (r *fixture) restart() *storeFixtureOwner {
	r.t.Helper()
	r.kill(7)
	o := r.open(16)
	r.store.Start()
	r.settle()
	var out bytes.Buffer
	if sum, err := inspect.Verify(r.fs, inspect.NewReport(&out, false)); err != nil || !sum.Healthy() {
		r.t.Fatalf("%v\n%s", err, out.String())
	}
	return o
}

func TestMinCompactionLag(t *testing.T) {
	r, o := compactedFixture(t, LogOptions{CompactLagMinNanos: int64(time.Hour)})
	written := o.overwrite()
	r.pass(10 * time.Minute)
	o = r.restart() // forgets the ages of the segments
	written += o.overwrite()
	r.pass(45 * time.Minute)
	if _, left := o.keys(); left != written || r.store.stats.Compactions > 1 {
		t.Fatalf("within the lag: %d of %d records are left after %d passes", left, written,
			r.store.stats.Compactions)
	}
	r.pass(20 * time.Minute)
	if _, left := o.keys(); left > written/2 {
		t.Errorf("after the lag: %d of %d records are left", left, written)
	}
}

// An idle log is compacted by its deadline, drops a tombstone once it expires, and then needs no
// further passes.
func TestMaxCompactionLagAndTombstoneRetention(t *testing.T) {
	for _, retention := range []time.Duration{time.Hour, 30 * time.Hour} {
		r, o := compactedFixture(t, LogOptions{CompactLagMaxNanos: int64(time.Hour),
			TombstoneNanos: int64(retention)})
		o.appendKeyed("kept", []byte("old"))
		o.appendKeyed("erased", []byte("old"))
		o.appendKeyed("kept", []byte("new"))
		o.appendKeyed("erased", nil)
		r.settle()
		expect := func(when string, want int) {
			t.Helper()
			if last, left := o.keys(); left != want || last["kept"] != "new" || last["erased"] != "" {
				t.Fatalf("retention %v, %s: %d records %v, want %d", retention, when, left, last, want)
			}
		}
		r.pass(time.Hour)
		expect("at the deadline", 2)
		r.pass(retention - 30*time.Minute)
		expect("before the tombstone expires", 2)
		r.pass(time.Hour)
		expect("after the tombstone expires", 1)
		before := r.store.Stats()
		r.pass(3 * time.Hour)
		if after := r.store.Stats(); after.Rolls != before.Rolls ||
			after.Compactions != before.Compactions {
			t.Errorf("an idle log still rolls or compacts: %+v", after)
		}
		o = r.restart()
		expect("after a restart", 1)
	}
}

func TestCompactionDropsOffsetCommits(t *testing.T) {
	r, o := compactedFixture(t, LogOptions{})
	const commits, commitBytes = 4000, 1000
	for i := range commits {
		if i < commits/2 && i%10 == 0 { // the second half has only commits
			o.appendKeyed(fmt.Sprint("key-", i%100), []byte(fmt.Sprint(i)))
		}
		if err := r.store.AppendControl(o.log, format.FrameState, make([]byte, commitBytes),
			core.DurabilitySync, true); err != nil {
			t.Fatal(err)
		}
		if r.settle(); i%10 == 0 {
			r.tick(5e9)
		}
	}
	r.pass(10 * time.Minute)
	if size := o.log.SizeBytes(); size > commits*commitBytes/10 {
		t.Errorf("the log has %d bytes after %d bytes of commits", size, commits*commitBytes)
	}
	if last, _ := r.restart().keys(); len(last) != 10 || last["key-90"] != "1990" {
		t.Errorf("after a restart: %v", last)
	}
}

func TestUnlimitedSegmentTimeNeverRolls(t *testing.T) {
	r, o := compactedFixture(t, LogOptions{SegmentNanos: math.MaxInt64})
	for range 5 {
		o.appendKeyed("key", []byte("value"))
		r.settle()
		r.pass(5 * time.Minute)
	}
	if len(o.log.segments) != 1 {
		t.Errorf("%d segments, want 1", len(o.log.segments))
	}
}

// A batch header can claim a later timestamp than any of its records has, so a lookup by timestamp
// may find no match in a compacted segment. It must then continue with the following segments, even
// though their segment numbers are lower.
func TestLookupContinuesAfterCompactedSegment(t *testing.T) {
	r, o := compactedFixture(t, LogOptions{CompactLagMinNanos: int64(time.Minute)})
	o.appendTimed("early", []byte("value"), 1, 100)
	o.overwrite()
	want := o.log.EndOffset()
	o.appendTimed("late", []byte("value"), 50, 50)
	r.settle()
	r.pass(10 * time.Minute)
	if first := o.log.segments[0]; first.header.ReplacesNext == 0 || first.maxTime() != 100 {
		t.Fatalf("the first segment is not compacted with its header: %+v", first.header)
	}
	if got := r.lookup(o.log, 50).Offset; got != want {
		t.Errorf("found offset %d, want %d", got, want)
	}
}

func TestAnIdleLogIsCompactedAfterARestart(t *testing.T) {
	r, o := compactedFixture(t, LogOptions{RetentionNanos: -1})
	r.store.PauseCompaction(o.log)
	written := o.overwrite()
	r.stop()
	o = r.restart()
	r.pass(2 * time.Minute)
	if keys, records := o.keys(); len(keys) != 10 || records > written/2 {
		t.Errorf("%d of %d records are left, with %d of 10 keys", records, written, len(keys))
	}
}
