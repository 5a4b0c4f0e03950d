package posix

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

// FS is the blocking view of a Dir. It is safe for concurrent use.
type FS struct{ dir *Dir }

var _ core.FS = FS{}

// FS returns the directory's blocking view.
func (f *Dir) FS() FS { return FS{f} }

// Open opens an existing file.
func (s FS) Open(path string) (core.File, error) { return s.open(path, os.O_RDWR) }

// OpenRead opens an existing file for reading.
func (s FS) OpenRead(path string) (core.File, error) { return s.open(path, os.O_RDONLY) }

// Create makes a new file.
func (s FS) Create(path string) (core.File, error) {
	return s.open(path, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

func (s FS) open(path string, flag int) (core.File, error) {
	file, err := s.dir.open(path, flag, false)
	if err != nil {
		return nil, translateError(err) // a nil *File would be a non-nil interface
	}
	if flag == os.O_RDONLY {
		disableReadahead(file)
	}
	return file, nil
}

// MakeDir creates a directory and its missing parents.
func (s FS) MakeDir(path string) error { return translateError(s.dir.makeDir(path)) }

// Remove removes a file or an empty directory.
func (s FS) Remove(path string) error { return translateError(s.dir.remove(path)) }

// RemoveAll removes path and everything under it.
func (s FS) RemoveAll(path string) error { return translateError(s.dir.removeAll(path)) }

// Rename moves path to pathNew, replacing it.
func (s FS) Rename(path, pathNew string) error { return translateError(s.dir.rename(path, pathNew)) }

// SyncDir makes the directory's entries durable.
func (s FS) SyncDir(path string) error { return translateError(s.dir.syncDir(path)) }

// Space returns the file system's size and the space available to the broker's user.
func (s FS) Space() (total, free int64, err error) {
	var stat unix.Statfs_t
	if err := retryInterrupted(func() error {
		return unix.Statfs(s.dir.dir,
			&stat)
	}); err != nil {
		return 0, 0, fmt.Errorf("cannot read the free space of %s: %w", s.dir.dir, err)
	}
	unit := blockUnit(&stat)
	return int64(stat.Blocks) * unit, int64(stat.Bavail) * unit, nil
}

// translateError converts a system error to an error of the disk port.
func translateError(err error) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fmt.Errorf("%w: %w", core.ErrDiskFull, err)
	}
	if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) {
		return fmt.Errorf("%w: %w", core.ErrTooManyFiles, err)
	}
	return err
}
