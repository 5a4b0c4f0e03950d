package posix

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// writeLockWait limits the wait for a crashed process's writes. It usually takes a few milliseconds.
const writeLockWait = 30 * time.Second

// lockWrites waits for a lock on the first byte of the lock file. Like flock's lock, it belongs to the open file.
func lockWrites(fd int) error {
	// Network file systems implement flock as a lock on all bytes, so this lock would never be free. They, and file
	// systems without these locks, get none.
	other := unix.Flock_t{Type: unix.F_WRLCK, Start: 1, Len: 1}
	if unix.FcntlFlock(uintptr(fd), unix.F_OFD_GETLK, &other) != nil || other.Type != unix.F_UNLCK {
		return nil
	}
	for began := time.Now(); time.Since(began) < writeLockWait; time.Sleep(2 * time.Millisecond) {
		err := unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Len: 1})
		if err != unix.EAGAIN && err != unix.EINTR {
			return err
		}
	}
	return fmt.Errorf("after %v, the disk has not finished the writes of the process that crashed; check the disk, and start again",
		writeLockWait)
}

// unlockWrites saves the next owner from waiting until the kernel has freed the rings.
func unlockWrites(fd int) {
	_ = unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK, Len: 1})
}
