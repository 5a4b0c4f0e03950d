package segment

import (
	"errors"
	"slices"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// unscrubbedReplica returns a replica with 12 records on its disk only. Its first segment has at least five of them.
func unscrubbedReplica(t *testing.T, files func(core.FS) core.FS) *fixtureReplica {
	r := newReplica(t, func(o *storeFixtureOptions) {
		smallSegments(o)
		o.log.SegmentBytes, o.store.ScrubNanos, o.files = 512<<10, -1, files
	})
	r.lead(1)
	r.writeLarge(12)
	r.commitAll()
	r.tick(1e9)
	r.restart()
	r.commitAll()
	r.store.indexes.load(r.log.segments[0], noopIndexWaiter{})
	r.settle()
	return r
}

// flipOffset is flip for the frame of an offset in the first segment.
func (r *fixtureReplica) flipOffset(offset core.Offset) {
	g := r.log.segments[0]
	entry, _ := g.index.Find(offset)
	r.flip(g, entry.Position)
}

// passSeconds lets the store reread its suspects.
func (r *fixtureReplica) passSeconds(seconds int) {
	for range seconds {
		r.pass(1e9)
		r.settle()
	}
}

// misreadOffsets records that a scan has found a checksum mismatch in offsets [0, next).
func (r *fixtureReplica) misreadOffsets(next core.Offset) {
	r.store.recordCorruption(r.log, CorruptRange{Next: next, File: r.log.segments[0].path, Cause: format.ErrFramePayload}, msgCorruptSegment)
}

func TestOnlyTheCorruptFramesOfASuspectRangeAreLost(t *testing.T) {
	for _, corrupt := range [][]core.Offset{{0}, {2}, {4}, {1, 3}, {1, 2, 4}, {0, 1, 2, 3, 4}} {
		r := unscrubbedReplica(t, nil)
		var want []format.OffsetRange
		for _, offset := range corrupt {
			r.flipOffset(offset)
			want = append(want, format.OffsetRange{First: offset, Next: offset + 1})
		}
		r.misreadOffsets(5)
		r.passSeconds(21)
		if lost := r.log.LostOffsets(); !slices.Equal(lost, NewOffsetSet(want...)) {
			t.Errorf("offsets %v are corrupt, but %v are lost", corrupt, lost)
		}
		for offset := range core.Offset(5) {
			if err := r.readError(offset); err != nil && !slices.Contains(corrupt, offset) {
				t.Errorf("offsets %v are corrupt, but a read of %d returns %v", corrupt, offset, err)
			}
		}
	}
}

func TestMisreadsOfDifferentFramesConfirmNoLoss(t *testing.T) {
	r := unscrubbedReplica(t, nil)
	r.misreadOffsets(5)
	for second := range core.Offset(30) {
		r.flipOffset(second % 5)
		r.passSeconds(1)
		r.flipOffset(second % 5)
		if lost := r.log.LostOffsets(); len(lost) > 0 {
			t.Fatalf("the intact offsets %v are lost after %d seconds", lost, second+1)
		}
	}
}

func TestAChecksumMismatchInAnUnreadableRangeNeedsConfirmation(t *testing.T) {
	for _, outage := range []bool{true, false} {
		r := unscrubbedReplica(t, nil)
		cause := errors.Join(format.ErrUnreadable, syscall.EIO)
		r.store.recordCorruption(r.log, CorruptRange{Next: 5, File: r.log.segments[0].path, Cause: cause, outage: outage}, msgScrubOutage)
		r.flipOffset(2)
		if err := r.readError(2); !errors.Is(err, ErrReadFailed) {
			t.Errorf("outage %v: the first wrong read returns %v, want ErrReadFailed", outage, err)
		}
		if err := errors.Join(r.readError(1), r.readError(3)); err != nil {
			t.Errorf("outage %v: the offsets around it return %v", outage, err)
		}
		r.passSeconds(21)
		if lost := r.log.LostOffsets(); !slices.Equal(lost, OffsetsIn(2, 3)) {
			t.Errorf("outage %v: the lost offsets are %v, want only 2", outage, lost)
		}
	}
}

// staleCacheFS has a page cache with one wrong byte, until that file is uncached.
type staleCacheFS struct {
	core.FS
	path     string
	position int64
}

func (s *staleCacheFS) OpenRead(path string) (core.File, error) {
	f, err := s.FS.OpenRead(path)
	if err != nil || path != s.path {
		return f, err
	}
	return staleCacheFile{f, s}, nil
}

type staleCacheFile struct {
	core.File
	cache *staleCacheFS
}

func (f staleCacheFile) ReadAt(b []byte, position int64) (int, error) {
	n, err := f.File.ReadAt(b, position)
	if i := f.cache.position - position; f.cache.path != "" && 0 <= i && i < int64(n) {
		b[i] ^= 0xff
	}
	return n, err
}

func (f staleCacheFile) Uncache(_, _ int64) { f.cache.path = "" }

func TestAnIndexIsNotRebuiltFromCachedWrongBytes(t *testing.T) {
	for name, position := range map[string]int64{"header": 20, "frame": format.FileHeaderBytes + 1000} {
		t.Run(name, func(t *testing.T) {
			cache := &staleCacheFS{position: position}
			r := unscrubbedReplica(t, func(files core.FS) core.FS { cache.FS = files; return cache })
			g := r.log.segments[0]
			if err := format.RemoveIfExists(r.fs, g.stem()+format.IndexExtension); err != nil {
				t.Fatal(err)
			}
			r.store.indexes.drop(g)
			cache.path = g.path
			if err := r.readError(1); name == "header" && !errors.Is(err, ErrReadFailed) || name == "frame" && !g.indexSuspect {
				t.Fatalf("the wrong byte had no effect, and the read returned %v", err)
			}
			r.passSeconds(1)
			if err := r.readError(1); err != nil || g.indexSuspect {
				t.Errorf("the index is still built from the wrong byte, and the read returns %v", err)
			}
		})
	}
}

func TestSeveralReadersOfOneMisreadHeaderConfirmNothing(t *testing.T) {
	r := unscrubbedReplica(t, nil)
	g := r.log.segments[0]
	if err := format.RemoveIfExists(r.fs, g.stem()+format.IndexExtension); err != nil {
		t.Fatal(err)
	}
	r.store.indexes.drop(g)
	r.fixture.flip(g.path, 20)
	for build := range 2 {
		if err := r.readError(1); !errors.Is(err, ErrReadFailed) {
			t.Fatalf("build %d: the read returns %v, want ErrReadFailed", build, err)
		}
		for range 3 { // other readers that waited for the same build
			if err := r.store.awaitHeader(g, format.ErrSegmentUnreadable); err == nil {
				t.Fatalf("build %d has confirmed the corruption", build)
			}
		}
		r.passSeconds(21)
	}
}
