package posix

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/segment/disk/contract"
	"github.com/pulsemq/pulsemq/segment/disk/drive"
)

// New files and directories are accessible only to the broker's user and group.
const (
	fileMode fs.FileMode = 0o640
	dirMode  fs.FileMode = 0o750
	// dataDirMode closes a new data directory to all others, because it holds password
	// verifiers.
	dataDirMode fs.FileMode = 0o700
)

// DirOptions controls how a data directory is opened.
type DirOptions struct {
	// Create creates the directory and its parents if they are missing.
	Create bool
	// Lock keeps other processes out. Read-only offline tools don't set it.
	Lock bool
	// Direct makes a Driver bypass the page cache where the file system can do it.
	Direct bool
	// TrustFUA is the setting storage.trust-fua.
	TrustFUA bool
	// Cache lets tests choose the drive's cache. If it is unknown, the kernel is asked.
	Cache drive.Cache
}

// Dir is an open data directory. It is safe for concurrent use.
type Dir struct {
	dir       string
	root      *os.Root
	resolver  resolver
	lock      *os.File // nil without DirOptions.Lock
	writeLock *os.File // see takeWriteLock; nil if lock is
	writeFD   int      // its descriptor
	direct    bool
	directErr error // why direct I/O is off although it was requested
	pool      filePool

	options DirOptions
	device  uint64    // of the directory itself
	rules   syncRules // for files on that device

	reclaimer reclaimer

	redirectPrefix string
	redirectTo     *Dir // may be nil
}

// OpenDir opens and locks a data directory. The error wraps ErrLocked if another process holds
// the lock. If that process has just crashed, OpenDir waits for its last writes.
func OpenDir(dir string, options DirOptions) (*Dir, error) {
	if options.Create {
		if err := os.MkdirAll(dir, dataDirMode); err != nil {
			return nil, fmt.Errorf("cannot create the data directory: %w", err)
		}
		if err := syncAncestors(dir); err != nil {
			return nil, fmt.Errorf("cannot fsync the data directory: %w", err)
		}
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot open the data directory: %w", err)
	}
	f := &Dir{dir: dir, root: root, direct: options.Direct, options: options}
	if err = f.inspectDrive(); err == nil {
		f.resolver, err = newResolver(root)
	}
	if err != nil {
		_ = root.Close()
		return nil, fmt.Errorf("cannot open the data directory: %w", err)
	}
	if options.Lock {
		if f.lock, err = takeLock(root, dir); err != nil {
			_ = errors.Join(f.resolver.close(), root.Close())
			return nil, err
		}
		if f.writeLock, err = takeWriteLock(root); err != nil {
			_ = errors.Join(f.lock.Close(), f.resolver.close(), root.Close())
			return nil, err
		}
		f.writeFD = int(f.writeLock.Fd())
	}
	if f.direct && f.lock != nil {
		f.directErr = directProblem(root, lockName)
		f.direct = f.directErr == nil
	}
	return f, nil
}

// inspectDrive sets the directory's device and sync rules.
func (f *Dir) inspectDrive() error {
	self, err := f.root.Open(".")
	if err != nil {
		return err
	}
	defer self.Close()
	file := File{path: ".", fd: int(self.Fd())}
	var stat unix.Stat_t
	if err := file.stat(&stat); err != nil {
		return err
	}
	f.device = uint64(stat.Dev)
	f.rules = findSyncRules(file.fd, f.device, &f.options)
	return nil
}

// DirectErr returns the reason files use the page cache although a Driver should bypass it, or nil.
func (f *Dir) DirectErr() error { return f.directErr }

// WriteLockFD returns a descriptor that the kernel must keep open for as long as it has writes in flight, even after
// the process has exited. It returns false if the directory is not locked.
func (f *Dir) WriteLockFD() (int, bool) { return f.writeFD, f.writeLock != nil }

// Path returns the directory's path as it was given.
func (f *Dir) Path() string { return f.dir }

// Redirect makes drivers open the files below subdir in another directory, under the same paths. It
// doesn't affect FS or other path operations. Call it before any driver is in use.
func (f *Dir) Redirect(subdir string, to *Dir) { f.redirectPrefix, f.redirectTo = subdir+"/", to }

// Close releases the lock. Files that are still open stay usable.
func (f *Dir) Close() error {
	f.reclaimer.close()
	var err error
	if f.lock != nil {
		unlockWrites(f.writeFD)
		err = errors.Join(f.writeLock.Close(), f.lock.Close()) // closing the descriptor releases the lock
	}
	return errors.Join(err, f.resolver.close(), f.root.Close())
}

// errNotRegular reports a directory, pipe or device where a regular file was expected.
var errNotRegular = errors.New("not a regular file")

// open opens a file. direct requests direct I/O. If the file system rejects it, the file uses the
// page cache.
func (f *Dir) open(path string, flag int, direct bool) (*File, error) {
	path, err := contract.FilePath(path)
	if err != nil {
		return nil, err
	}
	fd, owner, err := f.resolver.open(path, flag)
	if err != nil {
		return nil, err
	}
	file := f.pool.get()
	file.dir, file.path, file.fd, file.owner = f, path, fd, owner
	var stat unix.Stat_t
	err = file.stat(&stat)
	if err == nil && stat.Mode&unix.S_IFMT != unix.S_IFREG {
		err = file.wrapError("open", errNotRegular)
	}
	if err != nil {
		_ = file.close()
		return nil, err
	}
	file.pageBytes = max(int64(os.Getpagesize()), int64(stat.Blksize))
	if file.rules = f.rules; uint64(stat.Dev) != f.device { // another drive is mounted inside the directory
		file.rules = findSyncRules(fd, uint64(stat.Dev), &f.options)
	}
	if direct {
		// Set after opening: a create with O_DIRECT that the file system refuses
		// would fail and still leave the new file behind.
		setDirect(file)
	}
	return file, nil
}

func (f *Dir) makeDir(path string) error {
	path, err := contract.Path(path)
	if err != nil || path == "." {
		return err
	}
	return f.root.MkdirAll(path, dirMode)
}

func (f *Dir) remove(path string) error {
	path, err := contract.FilePath(path)
	if err != nil {
		return err
	}
	return f.unlink(path)
}

// unlink removes a name. The space of a large file is freed gradually.
func (f *Dir) unlink(path string) error {
	file, err := f.open(path, os.O_RDWR, false)
	if err != nil {
		return f.resolver.remove(path) // not a regular file, or it does not exist
	}
	err = f.resolver.remove(path)
	f.reclaimer.reclaim(file)
	return err
}

func (f *Dir) removeAll(path string) error {
	path, err := contract.FilePath(path)
	if err != nil {
		return err
	}
	// Unlink the regular files one by one, so that their space is freed gradually. RemoveAll then
	// removes the directories and any files that could not be unlinked. If path is a symbolic link,
	// skip the walk, which would follow the link.
	if info, err := f.root.Lstat(path); err != nil || !info.IsDir() && !info.Mode().IsRegular() {
		return f.root.RemoveAll(path)
	}
	_ = fs.WalkDir(f.root.FS(), path, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			_ = f.unlink(name)
		}
		return nil
	})
	return f.root.RemoveAll(path)
}

func (f *Dir) rename(path, pathNew string) error {
	path, err := contract.FilePath(path)
	if err != nil {
		return err
	}
	if pathNew, err = contract.FilePath(pathNew); err != nil {
		return err
	}
	replaced := f.openIfLarge(pathNew)
	if err = f.resolver.rename(path, pathNew); replaced == nil {
		return err
	}
	// The file that was replaced is freed like a removed one, unless somebody is still reading it. A
	// power loss must not bring it back truncated.
	if err == nil && onlyDescriptor(replaced) {
		if err = f.syncDir(filepath.Dir(pathNew)); err == nil {
			f.reclaimer.reclaim(replaced)
			return nil
		}
	}
	_ = replaced.close()
	return err
}

// openIfLarge opens a file that would be freed in steps, or returns nil.
func (f *Dir) openIfLarge(path string) *File {
	if !f.resolver.exists(path) {
		return nil
	}
	file, err := f.open(path, os.O_RDWR, false)
	if err != nil {
		return nil
	}
	if size, _ := file.size(); size <= reclaimBytesMin {
		_ = file.close()
		return nil
	}
	return file
}

func (f *Dir) syncDir(path string) error {
	path, err := contract.Path(path)
	if err != nil {
		return err
	}
	if err := f.resolver.syncDir(path); err != nil {
		return err
	}
	return f.flushMetadata(path)
}
