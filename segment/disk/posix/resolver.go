package posix

import (
	"errors"
	"os"
)

// resolver performs the path operations that are frequent under load. Its paths are already
// validated. It must not follow a symbolic link out of the data directory.
type resolver interface {
	// open returns a file descriptor. If owner is not nil, the descriptor belongs to that os.File
	// and not to the caller.
	open(path string, flag int) (fd int, owner *os.File, err error)
	exists(path string) bool
	remove(path string) error
	rename(path, pathNew string) error
	syncDir(path string) error
	close() error
}

// rootResolver resolves paths with os.Root. It works on every system, but makes a few heap
// allocations per path component.
type rootResolver struct{ root *os.Root }

func (r rootResolver) open(path string, flag int) (int, *os.File, error) {
	file, err := r.root.OpenFile(path, flag, fileMode)
	if err != nil {
		return -1, nil, err
	}
	return int(file.Fd()), file, nil
}

func (r rootResolver) exists(path string) bool {
	_, err := r.root.Lstat(path)
	return err == nil
}

func (r rootResolver) remove(path string) error          { return r.root.Remove(path) }
func (r rootResolver) rename(path, pathNew string) error { return r.root.Rename(path, pathNew) }

func (r rootResolver) syncDir(path string) error {
	dir, err := r.root.OpenFile(path, os.O_RDONLY|openDirFlag, 0)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

func (r rootResolver) close() error { return nil } // the root is owned by the Dir
