package posix

import "golang.org/x/sys/unix"

// lockWrites waits for a lock on the first byte of the lock file. Like flock's lock, it belongs to the open file.
func lockWrites(fd int) error {
	// Network file systems implement flock as a lock on all bytes, so the wait would never end. They, and file
	// systems without these locks, get none.
	other := unix.Flock_t{Type: unix.F_WRLCK, Start: 1, Len: 1}
	if unix.FcntlFlock(uintptr(fd), unix.F_OFD_GETLK, &other) != nil || other.Type != unix.F_UNLCK {
		return nil
	}
	return retryInterrupted(func() error {
		return unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK, Len: 1})
	})
}

// unlockWrites saves the next owner from waiting until the kernel has freed the rings.
func unlockWrites(fd int) {
	_ = unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK, Len: 1})
}
