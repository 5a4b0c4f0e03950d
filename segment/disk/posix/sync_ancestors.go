package posix

import (
	"errors"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

// syncAncestors syncs a directory's ancestors, up to the root of its file system. Data synced
// inside a directory is lost in a power failure if the directory's own entry is not on disk. This
// runs at every startup, because the process that created the directory may have been killed before
// syncing.
func syncAncestors(dir string) error {
	path, err := filepath.Abs(dir)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	for err == nil {
		var same bool
		parent := filepath.Dir(path)
		if parent == path {
			return nil
		}
		if same, err = sameDevice(path, parent); err != nil || !same {
			return err
		}
		err = core.SyncPath(parent)
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS) ||
			errors.Is(err, unix.EINVAL) {
			// The directory is not writable by this process, or is not on a disk.
			return nil
		}
		path = parent
	}
	return err
}

// sameDevice reports whether two directories are on the same file system.
func sameDevice(a, b string) (bool, error) {
	var one, other unix.Stat_t
	if err := unix.Stat(a, &one); err != nil {
		return false, &fs.PathError{Op: "stat", Path: a, Err: err}
	}
	if err := unix.Stat(b, &other); err != nil {
		return false, &fs.PathError{Op: "stat", Path: b, Err: err}
	}
	return one.Dev == other.Dev, nil
}
