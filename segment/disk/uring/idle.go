//go:build linux

package uring

import (
	"fmt"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/ring/blocking"
)

// idleWait is the sleep of a shard that has no operation in the kernel. It stays outside the ring, because Linux counts
// a wait there as iowait while any request is pending, even the waker's poll.
//
// Its fields are the arguments that the system call gets by pointer, so a wait allocates nothing.
type idleWait struct {
	fd      unix.PollFd
	timeout unix.Timespec
}

// wait returns when fd is readable, a signal arrives or the timeout passes (in nanoseconds; negative means no limit).
func (w *idleWait) wait(fd int, timeout int64) error {
	w.fd, w.timeout = unix.PollFd{Fd: int32(fd), Events: unix.POLLIN}, unix.NsecToTimespec(timeout)
	limit := &w.timeout
	if timeout < 0 {
		limit = nil
	}
	var errno syscall.Errno
	if timeout > longWaitNanos {
		errno = blocking.Syscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&w.fd)), 1, uintptr(unsafe.Pointer(limit)), 0, 0, 0)
	} else {
		_, _, errno = syscall.Syscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&w.fd)), 1, uintptr(unsafe.Pointer(limit)), 0, 0, 0)
	}
	if errno != 0 && errno != syscall.EINTR {
		return fmt.Errorf("disk: cannot wait for a wakeup: %w", errno)
	}
	return nil
}
