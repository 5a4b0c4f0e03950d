package posix

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// lockName is the file that a broker locks while it uses the data directory. FS.List omits it.
const lockName = "LOCK"

// ErrLocked reports a data directory that another process is using.
var ErrLocked = errors.New("data folder is in use")

// takeLock locks the directory. The lock belongs to the open file, so the kernel releases it
// however the process exits. The file's contents are used only for the error message.
func takeLock(root *os.Root, dir string) (*os.File, error) {
	file, err := root.OpenFile(lockName, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, fmt.Errorf("cannot open the data directory's lock file: %w", err)
	}
	err = retryInterrupted(func() error {
		return unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	})
	switch {
	case err == unix.EWOULDBLOCK:
		err = fmt.Errorf("%w: %s has locked %s/%s; stop that process, or use another data directory",
			ErrLocked,
			lockHolder(file), dir, lockName)
	case err != nil:
		err = fmt.Errorf("cannot lock the data directory %s: %w", dir, err)
	default:
		text := strconv.Itoa(os.Getpid()) + "\n"
		if err = file.Truncate(0); err == nil {
			_, err = file.WriteAt([]byte(text), 0)
		}
		if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
			err = nil // a full disk must not keep a broker from starting
		}
		if err != nil {
			err = fmt.Errorf("cannot write the data directory's lock file: %w", err)
		}
	}
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	return file, nil
}

// takeWriteLock waits until the disk has finished the writes of the directory's previous owner. The caller has the
// directory's lock, so that process has exited. But io_uring's requests outlive it, and a late write could replace
// what the next process has acknowledged. Each ring therefore holds the returned file open.
//
// The file is opened a second time, because a request that used the descriptor from takeLock would keep the
// directory locked after a crash, and a quick restart would fail.
func takeWriteLock(root *os.Root) (*os.File, error) {
	file, err := root.OpenFile(lockName, os.O_RDWR, fileMode)
	if err != nil {
		return nil, fmt.Errorf("cannot open the data directory's lock file: %w", err)
	}
	if err := lockWrites(int(file.Fd())); err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("cannot lock the data directory for writing: %w", err)
	}
	return file, nil
}

// lockHolder describes the process that wrote the lock file.
func lockHolder(file *os.File) string {
	text, err := io.ReadAll(io.NewSectionReader(file, 0, 32))
	pid, errNumber := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || errNumber != nil {
		return "another process"
	}
	return fmt.Sprintf("process %d", pid)
}

// retryInterrupted repeats a system call that a signal interrupted.
func retryInterrupted(call func() error) error {
	for {
		if err := call(); err != unix.EINTR {
			return err
		}
	}
}
