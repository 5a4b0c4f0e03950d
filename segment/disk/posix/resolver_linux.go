package posix

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// openat2Resolver resolves paths relative to the data directory's descriptor with openat2 and
// RESOLVE_BENEATH. The kernel rejects any path that escapes through a symbolic link, even one
// created concurrently. os.Root achieves the same by opening each path component separately.
//
// The system calls use stack buffers. The wrappers in golang.org/x/sys/unix copy each string to the
// heap to add a NUL, which would cost a dozen allocations for a state file's names, for every 64
// MiB written to a partition.
type openat2Resolver struct{ dir *os.File }

// pathBufferBytes is the size of the stack buffer for paths. Longer paths are allocated on the
// heap.
const pathBufferBytes = 256

// errEscapes reports a path that escapes the data directory through a symbolic link.
var errEscapes = errors.New("the path is outside the data directory")

// newResolver tries openat2 on the directory itself, and falls back to os.Root if the kernel is
// older than Linux 5.6 or a sandbox rejects the call.
func newResolver(root *os.Root) (resolver, error) {
	dir, err := root.Open(".")
	if err != nil {
		return nil, err
	}
	b := &openat2Resolver{dir: dir}
	fd, err := b.openat(".", unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		_ = dir.Close()
		return rootResolver{root}, nil
	}
	_ = unix.Close(fd)
	return b, nil
}

func (b *openat2Resolver) close() error { return b.dir.Close() }

// openat opens a path. The data directory itself is ".".
func (b *openat2Resolver) openat(path string, flag int, mode uint64) (int, error) {
	var buf [pathBufferBytes]byte
	name := append(append(buf[:0], path...), 0)
	how := unix.OpenHow{Flags: uint64(flag) | unix.O_CLOEXEC, Mode: mode,
		Resolve: unix.RESOLVE_BENEATH}
	for tries := 0; ; tries++ {
		// Not a raw system call: the scheduler must be able to hand this thread's work to others.
		fd, _, errno := syscall.Syscall6(unix.SYS_OPENAT2, b.dir.Fd(),
			uintptr(unsafe.Pointer(&name[0])),
			uintptr(unsafe.Pointer(&how)), unix.SizeofOpenHow, 0, 0)
		switch {
		case errno == 0:
			return int(fd), nil
		case errno == unix.EXDEV:
			return -1, errEscapes
		case !shouldRetry(errno, tries):
			return -1, errno
		}
	}
}

// parent opens the directory that contains path. The caller must close it with release.
func (b *openat2Resolver) parent(path string) (fd int, name string, err error) {
	dir, name := ".", path
	if i := strings.LastIndexByte(path, '/'); i >= 0 {
		dir, name = path[:i], path[i+1:]
	}
	fd, err = b.openat(dir, unix.O_PATH|unix.O_DIRECTORY, 0)
	return fd, name, err
}

func (b *openat2Resolver) open(path string, flag int) (int, *os.File, error) {
	mode := uint64(0)
	if flag&os.O_CREATE != 0 {
		mode = uint64(fileMode)
	}
	fd, err := b.openat(path, flag, mode)
	return fd, nil, wrapPathError("openat", path, err)
}

// exists doesn't allocate an error for a missing file, as open does.
func (b *openat2Resolver) exists(path string) bool {
	fd, err := b.openat(path, unix.O_RDONLY, 0)
	if err == nil {
		_ = unix.Close(fd)
	}
	return err == nil
}

// remove unlinks a file or an empty directory. The kernel has a separate call for each.
func (b *openat2Resolver) remove(path string) error {
	dir, name, err := b.parent(path)
	if err != nil {
		return wrapPathError("unlinkat", path, err)
	}
	defer unix.Close(dir)
	failed := unlinkat(dir, name, 0)
	if failed != 0 && failed != unix.ENOENT {
		if as := unlinkat(dir, name, unix.AT_REMOVEDIR); as != unix.ENOTDIR {
			failed = as
		}
	}
	if failed != 0 {
		return wrapPathError("unlinkat", path, failed)
	}
	return nil
}

// unlinkat follows no symbolic links, because name is a single path component.
func unlinkat(dir int, name string, flags uintptr) syscall.Errno {
	var buf [pathBufferBytes]byte
	bytes := append(append(buf[:0], name...), 0)
	for {
		_, _, errno := syscall.Syscall(unix.SYS_UNLINKAT, uintptr(dir),
			uintptr(unsafe.Pointer(&bytes[0])), flags)
		if errno != unix.EINTR {
			return errno
		}
	}
}

func (b *openat2Resolver) rename(path, pathNew string) error {
	from, name, err := b.parent(path)
	if err != nil {
		return &os.LinkError{Op: "renameat", Old: path, New: pathNew, Err: err}
	}
	defer unix.Close(from)
	to, nameNew, err := b.parent(pathNew)
	if err != nil {
		return &os.LinkError{Op: "renameat", Old: path, New: pathNew, Err: err}
	}
	defer unix.Close(to)
	if errno := renameat(from, name, to, nameNew); errno != 0 {
		return &os.LinkError{Op: "renameat", Old: path, New: pathNew, Err: errno}
	}
	return nil
}

// renameat uses renameat2 with no flags, because not every architecture has plain renameat.
func renameat(from int, name string, to int, nameNew string) syscall.Errno {
	var buf, bufNew [pathBufferBytes]byte
	bytes := append(append(buf[:0], name...), 0)
	bytesNew := append(append(bufNew[:0], nameNew...), 0)
	for {
		_, _, errno := syscall.Syscall6(unix.SYS_RENAMEAT2, uintptr(from),
			uintptr(unsafe.Pointer(&bytes[0])),
			uintptr(to), uintptr(unsafe.Pointer(&bytesNew[0])), 0, 0)
		if errno != unix.EINTR {
			return errno
		}
	}
}

func (b *openat2Resolver) syncDir(path string) error {
	fd, err := b.openat(path, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return wrapPathError("openat", path, err)
	}
	defer unix.Close(fd)
	return wrapPathError("fsync", path, retryInterrupted(func() error { return unix.Fsync(fd) }))
}

// wrapPathError adds a path to an error.
func wrapPathError(what, path string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: what, Path: path, Err: err}
}
