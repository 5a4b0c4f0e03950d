package posix

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

// File is an open file in a Dir. As a core.File, it is used by one thread at a time, or by
// several that only read.
//
// It is not an os.File, which costs four heap allocations per open. A broker under load opens a
// file for every state that it writes.
type File struct {
	dir   *Dir
	path  string   // relative to the data directory, for errors
	fd    int      // -1 once it is closed
	owner *os.File // owns fd if os.Root opened it; nil if the File owns fd

	rules     syncRules
	pageBytes int64 // the unit in which the page cache reads and drops the file
}

var _ core.File = (*File)(nil)

// FD returns the descriptor, or -1 if the file is closed.
func (f *File) FD() int { return f.fd }

// ReadAt fills p. It returns io.EOF if the file ends first.
func (f *File) ReadAt(p []byte, offset int64) (int, error) { return f.readAt(unix.Pread, p, offset) }

func (f *File) readFull(pread ioFunc, p []byte, offset int64) (int, error) {
	done := 0
	for done < len(p) {
		n, err := read(pread, f.fd, p[done:], offset+int64(done))
		done += n
		if err != nil {
			return done, translateError(f.wrapError("read", err))
		}
		if n == 0 {
			return done, io.EOF
		}
	}
	return done, nil
}

// WriteAt stores all of p.
func (f *File) WriteAt(p []byte, offset int64) (int, error) {
	n, err := write(unix.Pwrite, f.fd, p, offset)
	return n, translateError(f.wrapError("write", err))
}

// Size is the file's length.
func (f *File) Size() (int64, error) {
	size, err := f.size()
	return size, translateError(err)
}

func (f *File) size() (int64, error) {
	var stat unix.Stat_t
	if err := f.stat(&stat); err != nil {
		return 0, err
	}
	return stat.Size, nil
}

func (f *File) stat(stat *unix.Stat_t) error {
	return f.wrapError("stat", retryInterrupted(func() error { return unix.Fstat(f.fd, stat) }))
}

// Truncate sets the file's length.
func (f *File) Truncate(size int64) error { return translateError(f.truncate(size)) }

func (f *File) truncate(size int64) error {
	return f.wrapError("truncate", retryInterrupted(func() error {
		return unix.Ftruncate(f.fd, size)
	}))
}

// Allocate reserves and zeroes [offset, offset+length), growing the file.
func (f *File) Allocate(offset, length int64) error {
	return translateError(allocate(f, offset, length))
}

// Close releases the descriptor. The File may later be reused for another file.
func (f *File) Close() error { return translateError(f.close()) }

func (f *File) close() error {
	if f.fd < 0 {
		return f.wrapError("close", fs.ErrClosed)
	}
	var err error
	if f.owner != nil {
		err = f.owner.Close()
	} else if err = unix.Close(f.fd); err == unix.EINTR {
		err = nil // the descriptor is closed, and written data is unaffected
	}
	err = f.wrapError("close", err)
	f.fd, f.owner, f.path = -1, nil, ""
	f.dir.pool.put(f)
	return err
}

// wrapError adds the file's path to an error.
func (f *File) wrapError(what string, err error) error {
	if err == nil || err == core.ErrShortWrite {
		return err
	}
	if _, named := errors.AsType[*fs.PathError](err); named {
		return err
	}
	return &fs.PathError{Op: what, Path: f.path, Err: err}
}
