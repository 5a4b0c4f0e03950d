package segment

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
	"github.com/pulsemq/pulsemq/segment/format"
)

func TestStartupFillsASparseJournal(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, err := posix.OpenDir(t.TempDir(), posix.DirOptions{})
	check(err)
	defer dir.Close()
	data, err := datadir.Open(dir.FS(), smallDir(1))
	check(err)

	// Each file gets a hole before and after some stale bytes.
	const size, staleAt = datadir.JournalFileBytesMin, datadir.JournalFileBytesMin / 2
	stale := []byte("stale")
	firstHole := func(f *os.File) int64 {
		at, err := f.Seek(0, unix.SEEK_HOLE)
		check(err)
		return at
	}
	var files []*os.File
	for _, l := range data.Journal(0).Listed {
		f, err := os.OpenFile(filepath.Join(dir.Path(), format.JournalPath(data.Layout(), 0, l.Number)), os.O_RDWR, 0)
		check(err)
		defer f.Close()
		check(f.Truncate(format.FileHeaderBytes))
		check(f.Truncate(size))
		_, err = f.WriteAt(stale, staleAt)
		check(err)
		if firstHole(f) == size {
			t.Fatalf("%s has no holes to fill", f.Name())
		}
		files = append(files, f)
	}

	_, err = OpenStore(data, 0, Ports{Replicas: fixtureReplicas{}, FS: dir.FS(), Clock: &fixtureClock{},
		Workers: &fixtureWorkers{}, Slabs: core.HeapSlabs{}}, Options{})
	check(err)
	for _, f := range files {
		if at := firstHole(f); at != size {
			t.Errorf("%s still has a hole at byte %d", f.Name(), at)
		}
		got := make([]byte, len(stale))
		if _, err := f.ReadAt(got, staleAt); err != nil || !bytes.Equal(got, stale) {
			t.Errorf("%s: the bytes between the holes are %q (error %v), want %q", f.Name(), got, err, stale)
		}
	}
}
