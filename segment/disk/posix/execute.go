package posix

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

// Execute runs one operation to completion, blocking, and sets its N and Err. file is the open file
// that op.File refers to. For an open or a create, op.File is the reserved ID (0 if none was
// available), and Execute returns the new file.
func (f *Dir) Execute(op *core.DiskOp, file *File) *File {
	var err error
	op.N = 0
	switch op.Kind {
	case core.DiskOpen, core.DiskCreate:
		if f.redirectTo != nil && strings.HasPrefix(op.Path, f.redirectPrefix) {
			return f.redirectTo.Execute(op, file)
		}
		flag := os.O_RDWR
		if op.Kind == core.DiskCreate {
			flag |= os.O_CREATE | os.O_EXCL
		}
		if op.File == 0 {
			err = fmt.Errorf("the shard has reached its limit of open files: %w", unix.EMFILE)
		} else {
			file, err = f.open(op.Path, flag, f.direct)
		}
		if err == nil && f.direct && op.Length > 0 {
			uncache(file, op.Length) // io_uring hands a write over cached pages to a worker thread
		}
	case core.DiskClose:
		err = file.close()
	case core.DiskRead:
		op.N, err = read(pread, file.fd, op.Buf, op.Offset)
	case core.DiskWrite:
		if op.Sync && file.SyncsWrites() {
			op.N, err = write(pwriteSync, file.fd, op.Buf, op.Offset)
			break
		}
		if op.N, err = write(pwrite, file.fd, op.Buf, op.Offset); err != nil || !op.Sync {
			break
		}
		fallthrough
	case core.DiskSync:
		err = file.sync(op)
	case core.DiskAllocate:
		err = allocate(file, op.Offset, op.Length)
	case core.DiskTruncate:
		err = file.truncate(op.Length)
	case core.DiskRemove:
		err = f.remove(op.Path)
	case core.DiskRename:
		err = f.rename(op.Path, op.PathNew)
	case core.DiskSyncDir:
		err = f.syncDir(op.Path)
	case core.DiskMakeDir:
		err = f.makeDir(op.Path)
	}
	op.Err = WrapError(op, err)
	return file
}

// WrapError wraps a system error with the attempted operation. ErrShortWrite is returned unchanged.
func WrapError(op *core.DiskOp, err error) error {
	if err == nil || err == core.ErrShortWrite {
		return err
	}
	if op.Path != "" {
		return fmt.Errorf("disk: %s %q: %w", op.Kind, op.Path, translateError(err))
	}
	return fmt.Errorf("disk: %s file %d at %d: %w", op.Kind, op.File, op.Offset, translateError(err))
}

// triesMax limits the attempts that make no progress before an operation fails.
const triesMax = 1000

// ioFunc is pread or pwrite.
type ioFunc func(fd int, buf []byte, offset int64) (int, error)

// shouldRetry reports whether a system error is transient and should be retried.
func shouldRetry(err error, tries int) bool {
	return (err == unix.EINTR || err == unix.EAGAIN) && tries < triesMax
}

// read fills buf, up to the end of the file. Short reads can happen in the middle of a file, so
// only a zero-byte read means end of file.
func read(pread ioFunc, fd int, buf []byte, offset int64) (int, error) {
	done := 0
	for tries := 0; done < len(buf); tries++ {
		n, err := pread(fd, buf[done:], offset+int64(done))
		switch {
		case shouldRetry(err, tries):
			continue
		case err != nil:
			return done, err
		case n == 0:
			return done, nil
		}
		done, tries = done+n, 0
		if n%core.DiskAlignment != 0 {
			// A read of an unaligned length has reached the end of the file. With O_DIRECT, another
			// read from this position would fail.
			return done, nil
		}
	}
	return done, nil
}

// write writes all of buf. After a partial write it resumes after the last complete page, as the
// io_uring driver does. The next attempt reveals why the write was short.
func write(pwrite ioFunc, fd int, buf []byte, offset int64) (int, error) {
	done, stored := 0, 0
	for tries := 0; ; tries++ {
		n, err := pwrite(fd, buf[done:], offset+int64(done))
		switch {
		case shouldRetry(err, tries):
			continue
		case err != nil:
			return stored, err
		}
		if stored = done + n; stored == len(buf) {
			return stored, nil
		}
		if whole := stored &^ (core.DiskAlignment - 1); whole > done {
			done, tries = whole, 0
		}
		if tries >= triesMax {
			return stored, core.ErrShortWrite
		}
	}
}
