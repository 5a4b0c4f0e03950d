//go:build linux

package uring

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"

	iouring "github.com/iceber/iouring-go/syscall"
)

// ErrNoLock means that rings work, but a restarted broker can't wait for the last writes of a crashed one.
var ErrNoLock = errors.New("a ring can't hold the data directory's lock")

// Probe returns nil if io_uring is usable, or an error that identifies what blocks it. It creates a
// small ring and runs one operation, because some sandboxes reject only at that point.
func Probe() error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	k, err := newKernel(2, 4)
	if err != nil {
		disabled, _ := os.ReadFile("/proc/sys/kernel/io_uring_disabled")
		return explainUnavailable(err, strings.TrimSpace(string(disabled)))
	}
	defer k.close()
	entry := k.prepare()
	entry.PrepOperation(iouring.IORING_OP_NOP, -1, 0, 0, 0)
	entry.SetUserData(1)
	for {
		if errno := k.enter(true, 1e9); errno != 0 && errno != syscall.EINTR {
			return explainUnavailable(errno, "")
		}
		if _, result, ok := k.popCompletion(); ok {
			if result != 0 {
				return explainUnavailable(syscall.Errno(-result), "")
			}
			if err := k.holdOpen(-1); err != nil { // -1 registers an empty slot
				return explainUnavailable(fmt.Errorf("%w: %w", ErrNoLock, err), "")
			}
			return nil
		}
	}
}

// explainUnavailable explains why io_uring was rejected. disabled is the sysctl's value, or empty if
// absent.
func explainUnavailable(err error, disabled string) error {
	switch {
	case errors.Is(err, syscall.ENOSYS):
		return fmt.Errorf("io_uring: not supported by this kernel or sandbox: %w", err)
	case errors.Is(err, syscall.EPERM) && disabled != "" && disabled != "0":
		return fmt.Errorf("io_uring: disabled by the sysctl kernel.io_uring_disabled=%s: %w",
			disabled, err)
	case errors.Is(err, syscall.EPERM), errors.Is(err, syscall.EACCES):
		return fmt.Errorf("io_uring: not permitted, probably by a container's seccomp profile: %w",
			err)
	case errors.Is(err, syscall.ENOMEM):
		return fmt.Errorf("io_uring: not enough memory for a ring (check the locked-memory limit, ulimit -l): %w",
			err)
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return fmt.Errorf("io_uring: no file descriptor left for a ring: %w", err)
	}
	return fmt.Errorf("io_uring: %w", err)
}
