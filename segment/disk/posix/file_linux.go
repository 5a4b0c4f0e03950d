package posix

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

const openDirFlag = unix.O_DIRECTORY

// setDirect makes a file bypass the page cache, or leaves it as it is.
func setDirect(file *File) {
	fd := uintptr(file.fd)
	if flags, err := unix.FcntlInt(fd, unix.F_GETFL, 0); err == nil {
		_, _ = unix.FcntlInt(fd, unix.F_SETFL, flags|unix.O_DIRECT)
	}
}

// uncache drops the beginning of a file from the page cache.
func uncache(file *File, length int64) { file.Uncache(0, length) }

// directProblem returns the reason files alongside the named one can't use direct I/O, as far as
// the kernel reports it in advance.
func directProblem(root *os.Root, name string) error {
	// Only an open reaches the file system below an overlay. The overlay accepts the flag from setDirect
	// in any case, and then fails every operation on the file.
	file, err := openDirect(root.Name(), func() (*os.File, error) { return root.OpenFile(name, os.O_RDONLY|unix.O_DIRECT, 0) })
	if err != nil {
		return err
	}
	defer file.Close()
	var stat unix.Statx_t
	if err := unix.Statx(int(file.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_DIOALIGN,
		&stat); err != nil {
		return nil
	}
	return checkAlignment(&stat)
}

// directOpenAttempts is how often an open with O_DIRECT must fail before the broker uses the page cache.
const directOpenAttempts = 3

// openDirect repeats an open with O_DIRECT, because only EINVAL shows that the file system of dir rejects the flag.
func openDirect(dir string, open func() (*os.File, error)) (file *os.File, err error) {
	for range directOpenAttempts {
		if file, err = open(); err == nil {
			return file, nil
		}
		if errors.Is(err, unix.EINVAL) {
			return nil, fmt.Errorf("the file system of %q rejects O_DIRECT: %w", dir, err)
		}
	}
	return nil, fmt.Errorf("cannot open a file in %q with O_DIRECT; check the disk, and restart to try again: %w", dir, err)
}

func checkAlignment(stat *unix.Statx_t) error {
	if need := max(stat.Dio_mem_align, stat.Dio_offset_align); stat.Mask&unix.STATX_DIOALIGN != 0 &&
		need > core.DiskAlignment {
		return fmt.Errorf("the disk requires O_DIRECT alignment of %d bytes, but the broker uses %d",
			need,
			core.DiskAlignment)
	}
	return nil
}

// onlyDescriptor reports whether nobody else has a file open. Only then does the kernel grant a lease.
func onlyDescriptor(file *File) bool {
	_, err := unix.FcntlInt(uintptr(file.fd), unix.F_SETLEASE, unix.F_WRLCK)
	if err == nil {
		_, _ = unix.FcntlInt(uintptr(file.fd), unix.F_SETLEASE, unix.F_UNLCK)
	}
	return err == nil
}

// allocate preallocates a range that reads as zeros. Space beyond the end of the file is zero
// already. Inside the file it requires ZERO_RANGE, which not every file system supports.
func allocate(file *File, offset, length int64) error {
	size, err := file.size()
	if err != nil {
		return err
	}
	mode := uint32(0)
	if offset < size {
		mode = unix.FALLOC_FL_ZERO_RANGE
	}
	err = retryInterrupted(func() error { return unix.Fallocate(file.fd, mode, offset, length) })
	if err != nil && unsupported(err) {
		return writeZeros(file, offset, length)
	}
	return file.wrapError("fallocate", err)
}

// waitReadable waits until fd is readable or the timeout passed.
func waitReadable(fd int, timeout int64) error {
	fds := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	var limit *unix.Timespec
	if timeout >= 0 {
		spec := unix.NsecToTimespec(timeout)
		limit = &spec
	}
	_, err := unix.Ppoll(fds[:], limit, nil)
	if err == unix.EINTR {
		return nil // Park is allowed to return early
	}
	return err
}

// Uncache drops a range of the file from the page cache, so that the next read asks
// the device. Pages that are not written back yet stay.
func (f *File) Uncache(offset, length int64) {
	offset, length = f.wholePages(offset, length) // the kernel ignores partial pages
	_ = unix.Fadvise(f.fd, offset, length, unix.FADV_DONTNEED)
}

// wholePages widens a range to the units of the page cache. A length of 0 stands for the rest of the file.
func (f *File) wholePages(offset, length int64) (wideOffset, wideLength int64) {
	wideOffset = offset - offset%f.pageBytes
	if length == 0 {
		return wideOffset, 0
	}
	pages := (offset + length - wideOffset + f.pageBytes - 1) / f.pageBytes
	return wideOffset, pages * f.pageBytes
}

// Extent returns the first range [start, end) at or after a position that contains data. If only
// preallocated, unwritten space remains, which reads as zeros, it returns an empty range at the end
// of the file. A file system that can't distinguish the two reports everything as data.
func (f *File) Extent(position int64) (start, end int64, err error) {
	start, err = unix.Seek(f.fd, position, unix.SEEK_DATA)
	if err == unix.ENXIO {
		size, err := f.Size()
		return size, size, err
	}
	if err != nil {
		return 0, 0, err
	}
	end, err = unix.Seek(f.fd, start, unix.SEEK_HOLE)
	return start, end, err
}

// disableReadahead disables kernel readahead. Callers of FS don't need it: they read large pieces
// and know where a file ends. It also does harm: once preallocated zeros have been read ahead,
// Extent reports them as written data.
func disableReadahead(file *File) { _ = unix.Fadvise(file.fd, 0, 0, unix.FADV_RANDOM) }

// blockUnit returns the unit of Statfs block counts. Bsize is the preferred I/O size, which is
// larger on network and overlay file systems.
func blockUnit(stat *unix.Statfs_t) int64 {
	if stat.Frsize > 0 {
		return int64(stat.Frsize)
	}
	return int64(stat.Bsize)
}
