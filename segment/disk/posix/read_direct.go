package posix

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

// The page cache reads whole pages or file system blocks, which can have 64 KiB. One bad sector fails all of that, and
// would look like an outage. A read that fails there is therefore repeated with direct I/O, which fails only at the
// sector. Without direct I/O, the driver's reads fail in whole pages too, so the wider error is the accurate one.

// readAt is ReadAt with a given system call.
func (f *File) readAt(pread ioFunc, p []byte, offset int64) (int, error) {
	done, err := f.readFull(pread, p, offset)
	if !errors.Is(err, unix.EIO) || !f.dir.direct || f.pageBytes <= core.DiskAlignment {
		return done, err
	}
	n, directErr := f.readDirect(pread, p[done:], offset+int64(done))
	if directErr != nil && directErr != io.EOF {
		return done, err
	}
	return done + n, directErr
}

// readDirect reads through a second descriptor that bypasses the page cache.
func (f *File) readDirect(pread ioFunc, p []byte, offset int64) (int, error) {
	direct, err := f.dir.open(f.path, os.O_RDONLY, true)
	if err != nil {
		return 0, err
	}
	defer direct.Close()
	var want, got unix.Stat_t
	if err := errors.Join(f.stat(&want), direct.stat(&got)); err != nil {
		return 0, err
	}
	if got.Dev != want.Dev || got.Ino != want.Ino {
		return 0, errReplaced
	}
	before := int(offset % core.DiskAlignment)
	blocks := (before + len(p) + core.DiskAlignment - 1) / core.DiskAlignment
	slab := core.HeapSlabs{}.Get(blocks * core.DiskAlignment)
	if slab == nil {
		return 0, unix.ENOMEM // scans repeat a failed read block by block
	}
	defer slab.Release()
	n, err := read(pread, direct.fd, slab.Bytes[:blocks*core.DiskAlignment], offset-int64(before))
	if err != nil {
		return 0, err
	}
	if n = copy(p, slab.Bytes[min(before, n):n]); n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

var errReplaced = errors.New("another file has its name now")
