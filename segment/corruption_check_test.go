package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// endedRead records that a read has ended.
type endedRead bool

func (e *endedRead) ReadDone(*Read) { *e = true }

// readError returns the error of a read of one offset.
func (r *fixtureReplica) readError(offset core.Offset) error {
	var ended endedRead
	read := Read{Log: r.log, Offset: offset, Limit: offset + 1, BytesMax: 1, Owner: &ended}
	defer read.Release()
	if !r.store.Read(&read) {
		r.until("the read", func() bool { return bool(ended) })
	}
	return read.Err
}

// awaitVerdict repeats a read once a second while it gets ErrReadFailed, for up to a minute. It returns the last error.
func (r *fixture) awaitVerdict(read func() error) error {
	err := read()
	for second := 0; second < 60 && errors.Is(err, ErrReadFailed); second++ {
		r.tick(1e9)
		err = read()
	}
	return err
}

// readConfirmed is like read, but waits until corruption is confirmed.
func (o *storeFixtureOwner) readConfirmed(from, limit core.Offset, bytesMax int) (batches []byte, err error) {
	_ = o.fixture.awaitVerdict(func() error {
		batches, err = o.read(from, limit, bytesMax)
		return err
	})
	return batches, err
}

// visibleConfirmed is like visible, but waits until corruption is confirmed.
func (x *transactionLog) visibleConfirmed(from core.Offset, bytesMax int) (offsets []core.Offset, err error) {
	_ = x.awaitVerdict(func() error {
		offsets, err = x.visible(from, bytesMax)
		return err
	})
	return offsets, err
}

func TestCorruptionIsReportedAtOnceAndConfirmedOnceForManyRanges(t *testing.T) {
	r, _ := coldReplicas(t)
	offsets := []core.Offset{1, 3, 5}
	r.corrupt(offsets[0])
	if err := r.readError(offsets[0]); !errors.Is(err, ErrReadFailed) || len(r.log.ListedCorruption()) != 1 {
		t.Fatalf("a consumer gets %v, and the operator sees %v", err, r.log.ListedCorruption())
	}
	began := r.clock.mono
	for i, offset := range offsets {
		r.corrupt(offset) // only now, or the scrubber would find it first
		for errors.Is(r.readError(offset), ErrReadFailed) {
			if lost := r.log.LostOffsets(); len(lost) > i || r.clock.mono-began > 2*suspect.ConfirmNanos {
				t.Fatalf("offset %d is still unconfirmed, and the lost offsets are %v", offset, lost)
			}
			r.pass(1e9)
			r.settle()
		}
	}
	if waited := r.clock.mono - began; waited < suspect.ConfirmNanos || waited > suspect.ConfirmNanos+6e9 || len(r.log.LostOffsets()) != len(offsets) {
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
	r.store.readFailures.indexes.Fail(r.log.segments[0], r.store.mono)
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

// flip inverts a byte of the frame at a file position. A second call restores it.
func (r *fixtureReplica) flip(g *segment, frame int64) {
	r.t.Helper()
	f, err := r.fs.Open(g.path)
	if err != nil {
		r.t.Fatal(err)
	}
	b := make([]byte, 1)
	_, readErr := f.ReadAt(b, frame+1000)
	b[0] ^= 0xff
	_, writeErr := f.WriteAt(b, frame+1000)
	if err := errors.Join(readErr, writeErr, f.Sync(), f.Close()); err != nil {
		r.t.Fatal(err)
	}
}

// A restart forgets that an index is suspect, and would trust its file.
func TestASuspectIndexIsNotSaved(t *testing.T) {
	for _, state := range []string{"sealed", "active"} {
		t.Run(state, func(t *testing.T) {
			r := newReplica(t, smallSegments)
			r.lead(1)
			r.writeLarge(3)
			if state == "sealed" {
				r.writeLarge(9)
			}
			r.commitAll()
			r.tick(1e9)
			r.restart()
			g := r.log.segments[0]
			path := g.stem() + format.IndexExtension
			if err := format.RemoveIfExists(r.fs, path); err != nil {
				t.Fatal(err)
			}
			r.store.indexes.drop(g)
			r.flip(g, format.FileHeaderBytes)
			r.store.indexes.load(g, noopIndexWaiter{})
			r.settle()
			r.flip(g, format.FileHeaderBytes)
			if !g.indexSuspect || (g == r.log.active()) != (state == "active") {
				t.Fatal("the test has not built a suspect index of such a segment")
			}
			r.lead(2)
			r.writeLarge(9)
			if _, err := format.LoadIndex(r.fs, path, &g.header, g.end()); err == nil {
				t.Error("the index was saved, although its scan has skipped an intact frame")
			}
			for range 3 {
				r.pass(1e9)
				r.settle()
			}
			if _, err := format.LoadIndex(r.fs, path, &g.header, g.end()); err != nil || g.indexSuspect {
				t.Errorf("the rebuilt index is still suspect, or was not saved: %v", err)
			}
		})
	}
}

func TestAFailedRebuildConfirmsNoCorruption(t *testing.T) {
	r, _ := coldReplicas(t)
	g := r.log.segments[0]
	path := g.stem() + format.IndexExtension
	if err := format.RemoveIfExists(r.fs, path); err != nil {
		t.Fatal(err)
	}
	misread := func() {
		r.store.indexes.drop(g)
		r.flip(g, format.FileHeaderBytes)
		r.store.indexes.load(g, noopIndexWaiter{})
		r.settle()
		r.flip(g, format.FileHeaderBytes)
	}
	rename := func(from, to string) {
		if err := r.fs.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	misread()
	rename(g.path, g.path+".away")
	for range 2 {
		r.pass(1e9)
		r.settle()
	}
	rename(g.path+".away", g.path)
	r.clock.advance(2 * suspect.ConfirmNanos)
	r.pass(1)
	misread()
	if _, err := format.LoadIndex(r.fs, path, &g.header, g.end()); err == nil || !r.store.readFailures.indexes.Has(g) {
		t.Error("two brief misreads have made an index final")
	}
}
