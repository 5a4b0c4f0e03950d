package posix

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

const largePageBytes = 64 << 10

func TestABadSectorInALargePageFailsOnlyItsBlock(t *testing.T) {
	const bad, size = largePageBytes + 3*core.DiskAlignment, 2*largePageBytes - 100
	root, contents := t.TempDir(), make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(contents)
	if err := os.WriteFile(filepath.Join(root, "segment"), contents, 0o600); err != nil {
		t.Fatal(err)
	}
	dir, err := OpenDir(root, DirOptions{Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	f, err := dir.open("segment", os.O_RDONLY, false)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	f.pageBytes = largePageBytes
	pread := func(fd int, p []byte, offset int64) (int, error) {
		start, end := int64(bad), int64(bad+core.DiskAlignment)
		if fd == f.fd { // the page cache
			start, end = largePageBytes, 2*largePageBytes
		}
		if offset < end && start < offset+int64(len(p)) {
			return 0, unix.EIO
		}
		return unix.Pread(fd, p, offset)
	}
	for at := 0; at < size; at += 1000 {
		p, want := make([]byte, 1500), contents[at:min(at+1500, size)]
		n, err := f.readAt(pread, p, int64(at))
		switch {
		case at < bad+core.DiskAlignment && bad < at+len(p):
			if !errors.Is(err, unix.EIO) {
				t.Errorf("a read of the bad sector at %d returned %v, want EIO", at, err)
			}
		case !bytes.Equal(p[:n], want) || (err == io.EOF) != (n < len(p)) || err != nil && err != io.EOF:
			t.Errorf("a read at %d returned %d bytes and %v, want the file's %d bytes", at, n, err, len(want))
		}
	}
}

func TestUncacheCoversWholePages(t *testing.T) {
	f := &File{pageBytes: largePageBytes}
	for _, test := range []struct{ offset, length, wantOffset, wantLength int64 }{
		{largePageBytes + core.DiskAlignment, core.DiskAlignment, largePageBytes, largePageBytes},
		{largePageBytes - 1, 2, 0, 2 * largePageBytes},
		{0, largePageBytes, 0, largePageBytes},
		{core.DiskAlignment, 0, 0, 0},
	} {
		if offset, length := f.wholePages(test.offset, test.length); offset != test.wantOffset || length != test.wantLength {
			t.Errorf("%+v: got %d bytes at %d", test, length, offset)
		}
	}
}
