package background

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// sizedFile records the most space that was freed between two fsyncs.
type sizedFile struct {
	core.File
	size, synced, freedMax int64
}

func (f *sizedFile) Size() (int64, error) { return f.size, nil }
func (f *sizedFile) Sync() error          { f.synced = f.size; return nil }

func (f *sizedFile) Truncate(size int64) error {
	f.size, f.freedMax = size, max(f.freedMax, f.synced-size)
	return nil
}

func TestUnusedExtentIsFreedInPieces(t *testing.T) {
	s, file := NewScheduler(delayDefault, &node{}, nil), &sizedFile{size: 32 * mib, synced: 32 * mib}
	s.Protect(0, 0)
	view, _ := s.Files(nil, StateFiles).(*workerFS).wrap(file, nil)
	if err := view.Truncate(16*mib + 1); err != nil || file.size != 16*mib+1 || file.freedMax > mib {
		t.Errorf("got %+v, %v; want the exact size, in steps of at most 1 MiB", *file, err)
	}
}

func TestAwaitedJobIsPacedUntilItIsOverdue(t *testing.T) {
	n := &node{}
	s := NewScheduler(delayDefault, n, func(nanos int64) { n.now += nanos })
	reads := 0
	file, _ := s.AwaitedFiles(cachedFS{wait: func(core.DiskOpKind, int) { reads++ }}, Read).Open("a")
	for _, want := range []int{16, 1} {
		s.Protect(n.now, 0)
		if _, _ = file.ReadAt(buffer[:mib], 0); reads != want {
			t.Errorf("after %d ns, 1 MiB took %d reads, want %d", n.now, reads, want)
		}
		n.now, reads = n.now+4*overdueNanos, 0
	}
}
