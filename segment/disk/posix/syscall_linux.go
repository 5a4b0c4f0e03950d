package posix

import (
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/ring/blocking"
)

// These calls wait for the disk, so they give up their Go processor first. Otherwise, a few of them would
// keep a commit, or an event loop, from running until the runtime notices, which can take 10 ms.

func pread(fd int, buf []byte, offset int64) (int, error) {
	return transfer(unix.SYS_PREADV, fd, [][]byte{buf}, offset, 0)
}

func pwrite(fd int, buf []byte, offset int64) (int, error) {
	return transfer(unix.SYS_PWRITEV, fd, [][]byte{buf}, offset, 0)
}

// pwritev is a variable so that tests can replace it.
var pwritev = func(fd int, buffers [][]byte, offset int64) (int, error) {
	return transfer(unix.SYS_PWRITEV, fd, buffers, offset, 0)
}

func blockingPwritev2(fd int, buf []byte, offset int64, flags int) (int, error) {
	return transfer(unix.SYS_PWRITEV2, fd, [][]byte{buf}, offset, flags)
}

func blockingFdatasync(fd int) error {
	if errno := blocking.Syscall6(unix.SYS_FDATASYNC, uintptr(fd), 0, 0, 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}

// transfer makes a vectored read or write of at most vectorMax buffers.
func transfer(trap uintptr, fd int, buffers [][]byte, offset int64, flags int) (int, error) {
	var vector [vectorMax]unix.Iovec
	for i, buf := range buffers {
		vector[i].Base = unsafe.SliceData(buf)
		vector[i].SetLen(len(buf))
	}
	for retried := false; ; retried = true {
		// A 64-bit kernel ignores the argument for the offset's high half.
		n, errno := blocking.SyscallPointer(trap, uintptr(fd), unsafe.Pointer(&vector), uintptr(len(buffers)),
			uintptr(offset), uintptr(offset>>32), uintptr(flags))
		if errno == 0 {
			return int(n), nil
		}
		if errno != unix.EINVAL || retried {
			return 0, errno
		}
		usePageCache(fd)
	}
}

// usePageCache turns direct I/O off for a file. Some file systems accept O_DIRECT, and then reject the reads and writes.
func usePageCache(fd int) {
	if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0); err == nil {
		_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETFL, flags&^unix.O_DIRECT)
	}
}
