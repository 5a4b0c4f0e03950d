package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// flipSecondFrames flips a bit in segments from replayedSegments. A second call restores it.
func (r *fixture) flipSecondFrames(paths ...string) {
	for _, name := range paths {
		r.flip(name, 100<<10)
	}
}

func TestStartupRereadsCorruptSegmentsTogether(t *testing.T) {
	for healsAfter, wantLoss := range map[int]bool{1: false, 10: false, 20: false, 100: true} {
		r, paths := replayedSegments(t)
		r.flipSecondFrames(paths...)
		seconds, rereads := 0, 0
		r.store.options.Sleep = func(nanos int64) {
			rereads++
			if seconds += int(nanos / 1e9); seconds == healsAfter {
				r.flipSecondFrames(paths...)
			}
		}
		var list []LogRequest
		for _, id := range []core.PartitionID{1, 2} {
			list = append(list, LogRequest{Identity: fixtureIdentity(id), Options: r.options.log,
				Owner: &storeFixtureOwner{fixture: r, id: id}})
		}
		r.store.OpenLogs(list)
		for _, q := range list {
			if q.Err != nil {
				t.Fatal(q.Err)
			}
			if lost := q.Log.LostOffsets(); len(lost) > 0 != wantLoss || q.Log.EndOffset() != 8 || seconds != min(healsAfter, 20) {
				t.Errorf("with wrong bytes for %d seconds, startup took %d, lost %v and ends at %d", healsAfter, seconds, lost, q.Log.EndOffset())
			}
		}
		if rereads > 3 {
			t.Errorf("startup reread the segments %d times, want at most 3", rereads)
		}
	}
}

func TestStartupRereadsACorruptJournal(t *testing.T) {
	for healsAfter, wantLoss := range map[int]bool{1: false, 10: false, 20: false, 100: true} {
		r := newFixture(t, nil)
		o := r.serve(1)[0]
		name, at := r.store.journal.current.path, r.store.journal.position+500
		for range 3 {
			o.append(1, 1000)
			r.settle()
		}
		r.kill(0)
		intact, err := format.ReadFile(r.fs, name, 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		r.patch(name, at, []byte("wrong bytes"))
		seconds, rereads := 0, 0
		r.options.store.Sleep = func(nanos int64) {
			rereads++
			if seconds += int(nanos / 1e9); seconds == healsAfter {
				r.patch(name, at, intact[at:at+100])
			}
		}
		r.start()
		if lost := r.open(1).log.LostOffsets(); len(lost) > 0 != wantLoss || seconds != min(healsAfter, 20) {
			t.Errorf("with wrong bytes for %d seconds, startup took %d and lost %v", healsAfter, seconds, lost)
		}
		if rereads > 3 {
			t.Errorf("startup reread the journal %d times, want at most 3", rereads)
		}
	}
}

func TestStartupDeletesNoSegmentThatBrieflyReadsAsZeros(t *testing.T) {
	for number := range 3 {
		r := newFixture(t, func(o *storeFixtureOptions) { o.store.ScrubNanos = -1 })
		o := r.serve(1)[0]
		for i := range 9 {
			o.log.writing.rollWanted = i == 3 || i == 6
			o.append(1, 70<<10)
			r.settle()
		}
		name := o.log.segments[number].path
		r.stop()
		intact, err := format.ReadFile(r.fs, name, 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		r.patch(name, 0, make([]byte, len(intact)))
		r.options.store.Sleep = func(int64) { r.patch(name, 0, intact) }
		r.start()
		o, err = r.tryOpen(1)
		if exists, _ := fileExists(r.fs, name); !exists || err == nil && (len(o.log.segments) != 3 || len(o.log.LostOffsets()) > 0) {
			t.Errorf("segment %d was deleted or left out; startup returned %v", number, err)
		}
	}
}

func TestATornTailDoesNotDelayStartup(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(1)[0]
	for _, bytes := range []int{100, 100 << 10, 100 << 10} { // the large batches bypass the journal
		o.append(1, bytes)
		r.settle()
	}
	g := o.log.active()
	r.kill(0)
	r.patch(g.path, g.position-2*core.DiskAlignment, make([]byte, core.DiskAlignment))
	r.options.store.Sleep = func(int64) { t.Fatal("startup waits for a torn tail") }
	r.start()
	if r.open(1); r.store.stats.TailsTruncated != 1 {
		t.Errorf("%d tails were truncated, want 1", r.store.stats.TailsTruncated)
	}
}

func TestReopeningRereadsCorruptSegments(t *testing.T) {
	r, paths := replayedSegments(t)
	r.fs.Inject(badSector(paths[0], 100<<10))
	r.store.options.Sleep = func(int64) { t.Error("reopening blocks a worker") }
	seconds := r.secondsToReopen(func(second int) {
		if r.fs.ClearFaults(); second == 1 || second == 10 {
			r.flipSecondFrames(paths[0])
		}
	}, 1)
	if seconds[0] != 10 || r.store.stats.Corruptions > 0 {
		t.Errorf("the log opened after %d seconds with %d corrupt ranges, want 10 and none", seconds[0], r.store.stats.Corruptions)
	}
}
