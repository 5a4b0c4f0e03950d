package posix

import (
	"bytes"
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

// OwnBlocks preserves a file's contents on every file system.
func TestOwnBlocksKeepsTheBytes(t *testing.T) {
	dir, err := OpenDir(t.TempDir(), DirOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	files := dir.FS()
	f, err := files.Create("one")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	want := bytes.Repeat([]byte("sixteen bytes ab"), 64<<10)
	for range 2 { // once empty, once with data
		if err := files.OwnBlocks("one"); err != nil && !errors.Is(err, core.ErrDiskCopyOnWrite) {
			t.Fatal(err)
		}
		if _, err := f.WriteAt(want, 0); err != nil {
			t.Fatal(err)
		}
	}
	got := make([]byte, len(want))
	if _, err := f.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("the bytes changed: %v", err)
	}
}

// Statfs block counts are in units of Frsize, not Bsize (the preferred I/O size).
func TestSpaceIsCountedInFragments(t *testing.T) {
	if unit := blockUnit(&unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096}); unit != 4096 {
		t.Fatalf("a block has %d bytes", unit)
	}
	if unit := blockUnit(&unix.Statfs_t{Bsize: 4096}); unit != 4096 {
		t.Fatalf("a block has %d bytes", unit)
	}
}

// O_DIRECT needs the device's alignment, so one coarser than the broker's 4 KiB is rejected.
func TestCoarseAlignmentIsRejected(t *testing.T) {
	for _, c := range []struct {
		stat   unix.Statx_t
		reject bool
	}{
		{unix.Statx_t{Mask: unix.STATX_DIOALIGN, Dio_mem_align: 512, Dio_offset_align: 4096},
			false},
		{unix.Statx_t{Mask: unix.STATX_DIOALIGN, Dio_mem_align: 512, Dio_offset_align: 16384},
			true},
		{unix.Statx_t{Mask: unix.STATX_DIOALIGN, Dio_mem_align: 8192, Dio_offset_align: 4096},
			true},
		{unix.Statx_t{Dio_offset_align: 16384}, false}, // the kernel does not know
	} {
		if err := checkAlignment(&c.stat); (err != nil) != c.reject {
			t.Errorf("memory %d, offset %d: %v", c.stat.Dio_mem_align, c.stat.Dio_offset_align, err)
		}
	}
}
