package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// offsetCommitFixture returns a log with a 200 KiB size limit and 60 KiB of records.
func offsetCommitFixture(t *testing.T) (*fixture, *storeFixtureOwner) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log.SegmentBytes = 64 << 10
		o.log.RetentionBytes = 200 << 10
		o.store.StateBytes = 16 << 10
		o.store.FlushBytes = 8 << 10
	})
	o := r.serve(16)[0]
	for range 30 {
		o.append(1, 2<<10)
		r.settle()
	}
	return r, o
}

// commits appends state frames, one at a time, that add up to the given size.
func (o *storeFixtureOwner) commits(bytes int) {
	o.fixture.t.Helper()
	payload := make([]byte, 500)
	for n := 0; n < bytes; n += format.FrameHeaderBytes + len(payload) {
		if err := o.fixture.store.AppendControl(o.log, format.FrameState, payload, core.DurabilitySync,
			true); err != nil {
			o.fixture.t.Fatal(err)
		}
		o.fixture.settle()
		if n%(16<<10) < format.FrameHeaderBytes+len(payload) {
			o.fixture.tick(1e6)
		}
	}
	for range 5 {
		o.fixture.tick(1e6)
	}
}

// Groups' offset commits do not count toward the retention size. This also applies after a restart,
// when only the indexes record how many state frame bytes the sealed segments contain.
func TestOffsetCommitsDoNotCountTowardRetentionSize(t *testing.T) {
	r, o := offsetCommitFixture(t)
	o.commits(180 << 10)
	if o.log.StartOffset() != 0 {
		t.Fatalf("the log starts at %d: commits have removed records", o.log.StartOffset())
	}
	if size := o.log.SizeBytes(); size < 200<<10 {
		t.Fatalf("the log takes %d bytes, which shows nothing", size)
	}
	r.kill(1)
	o = r.reopen(16)[0]
	if g := o.log.segments[0]; g.statsKnown || g.index != nil {
		t.Fatal("the first segment's cursors are known after a start; this test is about one whose are not")
	}
	r.workers.full = true // no worker is free to load an index
	for range 5 {
		r.clock.advance(1e6)
		r.store.Tick(r.clock.mono)
		r.turn()
	}
	r.workers.full = false
	for range 5 {
		r.tick(1e6)
	}
	if o.log.StartOffset() != 0 {
		t.Fatalf("after a start the log begins at %d: commits have removed records",
			o.log.StartOffset())
	}
	for range 120 {
		o.append(1, 2<<10)
		r.settle()
		r.tick(1e6)
	}
	for range 5 {
		r.tick(1e6)
	}
	if o.log.StartOffset() == 0 {
		t.Fatal("more records than the log may have are kept")
	}
}

// Endless offset commits cannot fill the disk: state frame bytes in excess of the retention size do
// count toward it.
func TestOffsetCommitsCannotFillTheDisk(t *testing.T) {
	_, o := offsetCommitFixture(t)
	o.commits(600 << 10)
	if o.log.StartOffset() == 0 {
		t.Fatal("the first segment was never removed")
	}
	if size := o.log.SizeBytes(); size > 2*200<<10+2*64<<10 {
		t.Fatalf("the log takes %d bytes", size)
	}
}

func TestStateFramesDoNotRemoveJobs(t *testing.T) {
	for name, segmentBytes := range map[string]int64{"many segments": 16 << 10, "one oversized segment": 4 << 20} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(t, func(o *storeFixtureOptions) {
				o.log.SegmentBytes, o.store.StateBytes, o.store.FlushBytes = segmentBytes, 16<<10, 8<<10
			})
			o := r.serve(16)[0]
			o.log.owner = holdingOwner{o, 0}
			o.append(5, 100)
			o.commits(600 << 10)
			options := o.log.options
			options.SegmentBytes, options.RetentionBytes = 16<<10, 32<<10
			r.store.SetOptions(o.log, options)
			if o.commits(64 << 10); o.log.StartOffset() != 0 {
				t.Fatalf("the log starts at %d: state frames have removed jobs", o.log.StartOffset())
			}
			for range 60 {
				o.append(1, 2<<10)
				r.settle()
				r.tick(1e6)
			}
			if o.log.StartOffset() == 0 {
				t.Fatal("records beyond the limit have removed nothing")
			}
		})
	}
}

func TestStateFramesDoNotRemoveJobsFromTheBucket(t *testing.T) {
	r := offloadedLeader(t)
	hold := core.Offset(3)
	r.hold = &hold
	r.configure(func(o *LogOptions) { o.RetentionBytes = 17 * tieredRecordBytes })
	for range 40 {
		if err := r.store.AppendControl(r.log, format.FrameState, make([]byte, tieredRecordBytes), core.DurabilitySync,
			true); err != nil {
			t.Fatal(err)
		}
		r.commitAll()
	}
	if r.idle(); r.log.StartOffset() != hold {
		t.Fatalf("the log starts at %d, want %d, the oldest job", r.log.StartOffset(), hold)
	}
}
