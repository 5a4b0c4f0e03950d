package posix

import (
	"errors"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/contract"
)

// List returns the directory's entries sorted by name. Entries removed meanwhile are omitted.
//
// Startup lists every partition's directory, and os.Root would need twice as many system calls.
func (s FS) List(path string) ([]core.DirEntry, error) {
	path, err := contract.Path(path)
	if err != nil {
		return nil, err
	}
	fd, dir, err := s.dir.resolver.open(path, os.O_RDONLY|openDirFlag)
	if err != nil {
		return nil, translateError(err)
	}
	if dir == nil {
		dir = os.NewFile(uintptr(fd), path)
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, translateError(err)
	}
	slices.Sort(names)
	entries := make([]core.DirEntry, 0, len(names))
	for _, name := range names {
		var stat unix.Stat_t
		err := retryInterrupted(func() error { return unix.Fstatat(fd, name, &stat, unix.AT_SYMLINK_NOFOLLOW) })
		switch {
		case errors.Is(err, fs.ErrNotExist) || path == "." && name == lockName:
		case err != nil:
			return nil, translateError(&fs.PathError{Op: "fstatat", Path: path + "/" + name, Err: err})
		case stat.Mode&unix.S_IFMT == unix.S_IFDIR:
			entries = append(entries, core.DirEntry{Name: name, IsDir: true})
		default:
			entries = append(entries, core.DirEntry{Name: name, Size: stat.Size})
		}
	}
	return entries, nil
}
