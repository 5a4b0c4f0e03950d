package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

// OpenJournalDir opens and locks a directory for the journal, until f is closed. It never creates
// the directory, because a missing one may mean that its drive is not mounted. It must not be called
// while drivers are in use.
func (f *Dir) OpenJournalDir(path string) (core.FS, error) {
	if dir := f.journalDirs[path]; dir != nil {
		return dir.FS(), nil
	}
	resolved, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errors.New("the directory does not exist")
	}
	if err != nil {
		return nil, err
	}
	if err := f.checkOutside(resolved); err != nil {
		return nil, err
	}
	// The directory exists, so Create only makes its name durable.
	dir, err := posix.OpenDir(path, f.options)
	if err != nil {
		return nil, err
	}
	if f.journalDirs == nil {
		f.journalDirs = make(map[string]*posix.Dir)
	}
	f.journalDirs[path] = dir
	return dir.FS(), nil
}

// checkOutside returns an error unless path is a directory outside the data directory, where the
// broker might remove or quarantine it. The path must be absolute and have no symbolic links.
func (f *Dir) checkOutside(path string) error {
	data, err := os.Stat(f.posix.Path())
	if err != nil {
		return err
	}
	for ; ; path = filepath.Dir(path) {
		info, err := os.Stat(path)
		switch {
		case err != nil:
			return err
		case !info.IsDir():
			return errors.New("it is not a directory")
		case os.SameFile(info, data):
			return fmt.Errorf("it must be outside the data directory %q", f.posix.Path())
		case path == filepath.Dir(path):
			return nil
		}
	}
}

// UseJournalDir makes drivers open the files below subdir in the journal directory at path, which
// OpenJournalDir has opened. It closes the other journal directories, so that their drives can be
// unmounted. An empty path stands for the data directory.
func (f *Dir) UseJournalDir(path, subdir string) error {
	f.posix.Redirect(subdir, f.journalDirs[path])
	return f.closeJournalDirs(path)
}

// JournalFS returns the journal directory that UseJournalDir has chosen, or nil if that is the data directory.
func (f *Dir) JournalFS() core.FS {
	for _, dir := range f.journalDirs {
		return dir.FS()
	}
	return nil
}

// JournalDirectErr returns the reason a separate journal directory uses the page cache, or nil.
func (f *Dir) JournalDirectErr() (err error) {
	for _, dir := range f.journalDirs {
		err = errors.Join(err, dir.DirectErr())
	}
	return err
}

func (f *Dir) closeJournalDirs(except string) (err error) {
	for path, dir := range f.journalDirs {
		if path != except {
			err = errors.Join(err, dir.Close())
			delete(f.journalDirs, path)
		}
	}
	return err
}
