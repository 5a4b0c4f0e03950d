package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// endedRead records that a read has ended.
type endedRead bool

func (e *endedRead) ReadDone(*Read) { *e = true }

// readError returns the error of a read of one offset.
func (r *fixtureReplica) readError(offset core.Offset, confirmedOnly bool) error {
	var ended endedRead
	read := Read{Log: r.log, Offset: offset, Limit: offset + 1, BytesMax: 1, Owner: &ended, ConfirmedOnly: confirmedOnly}
	defer read.Release()
	if !r.store.Read(&read) {
		r.until("the read", func() bool { return bool(ended) })
	}
	return read.Err
}

func TestCorruptionIsReportedAtOnceAndConfirmedOnceForManyRanges(t *testing.T) {
	r, _ := coldReplicas(t)
	offsets := []core.Offset{1, 3, 5}
	r.corrupt(offsets[0])
	if err := r.readError(offsets[0], false); !errors.As(err, new(*CorruptError)) || len(r.log.ListedCorruption()) != 1 {
		t.Fatalf("a consumer gets %v, and the operator sees %v", err, r.log.ListedCorruption())
	}
	began := r.clock.mono
	for _, offset := range offsets {
		r.corrupt(offset) // only now, or the scrubber would find it first
		for errors.Is(r.readError(offset, true), ErrReadFailed) {
			if lost := r.log.LostOffsets(); len(lost) > 0 || r.clock.mono-began > 2*format.BadSectorNanos {
				t.Fatalf("offset %d is still unconfirmed, and the lost offsets are %v", offset, lost)
			}
			r.pass(1e9)
			r.settle()
		}
	}
	if waited := r.clock.mono - began; waited < format.BadSectorNanos || waited > format.BadSectorNanos+2e9 || len(r.log.LostOffsets()) != len(offsets) {
		t.Errorf("after %d ns, the lost offsets are %v", waited, r.log.LostOffsets())
	}
}

func TestTrimmedCorruptionIsFoundOnlyOnce(t *testing.T) {
	r, _ := coldReplicas(t)
	r.lead(2)
	r.write(1, 100)
	r.commitAll()
	r.corrupt(0)
	if err := r.store.Trim(r.log, 1); err != nil {
		t.Fatal(err)
	}
	r.store.scrubber.requestLog(r.log)
	for range 60 {
		r.commitAll()
		r.pass(1e9)
		r.settle()
	}
	if found := r.store.stats.Corruptions; found != 1 || r.log.LocalStart() != 1 {
		t.Errorf("the corruption below offset %d was found %d times, want once", r.log.LocalStart(), found)
	}
}

func TestALogStaysOnItsShardUntilASuspectIndexIsRebuilt(t *testing.T) {
	r, _ := coldReplicas(t)
	r.store.reads.indexes.suspectIndex(r.log.segments[0])
	if r.store.CanMove(r.log) {
		t.Error("the log can move, although only this store would rebuild its index")
	}
	for range 3 {
		r.pass(1e9)
		r.settle()
	}
	if !r.store.CanMove(r.log) {
		t.Error("the log still can't move after the rebuild")
	}
}
