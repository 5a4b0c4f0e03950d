package mem

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"sync"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
)

// FS is the in-memory file system. Its methods are the blocking API; Driver is the asynchronous
// one.
//
// The methods take a lock, because a broker under test may run worker jobs concurrently with the
// shard. A simulation uses the FS from one goroutine, so it stays deterministic and the lock is
// never contended.
type FS struct {
	mu        sync.Mutex
	root      *node
	changes   []change // namespace operations that are not yet durable, in order
	fileBytes int64    // how large a file may become
	capacity  int64
	used      int64
	faults    []*Fault
	intercept func(Op) *Fault
	drivers   []*Driver
}

var _ core.FS = (*FS)(nil)

// capacityDefault is the capacity of an FS until SetCapacity is called.
const capacityDefault = math.MaxInt64 / 2

// New returns an empty file system.
func New() *FS { return &FS{root: newDirectory(), capacity: capacityDefault, fileBytes: fileBytesMax} }

// SetFileBytes prevents writes and preallocation beyond a file size, like RLIMIT_FSIZE. This also
// applies to overwrites in a file that is already larger.
func (s *FS) SetFileBytes(limit int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fileBytes = min(limit, fileBytesMax)
}

// SetCapacity limits the file system to the given bytes, in pages of 4 KiB. Existing data is kept,
// so a capacity below the current usage simulates a full disk.
func (s *FS) SetCapacity(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.capacity = bytes
}

// Space returns the capacity and the free space.
func (s *FS) Space() (total, free int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.fail(KindSpace, ""); err != nil {
		return 0, 0, pathError("free space", ".", err)
	}
	return s.capacity, max(s.capacity-s.used, 0), nil
}

// Open opens an existing file.
func (s *FS) Open(path string) (core.File, error) { return s.open(core.DiskOpen, path, true) }

// OpenRead opens an existing file for reading.
func (s *FS) OpenRead(path string) (core.File, error) { return s.open(core.DiskOpen, path, false) }

// Create makes a new file.
func (s *FS) Create(path string) (core.File, error) { return s.open(core.DiskCreate, path, true) }

func (s *FS) open(kind core.DiskOpKind, path string, writable bool) (core.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.openOp(kind, path)
	if err != nil {
		return nil, translateError(err)
	}
	return &openFile{fs: s, node: n, path: path, writable: writable}, nil
}

// openOp implements open and create for both views. It increments the node's open count.
func (s *FS) openOp(kind core.DiskOpKind, path string) (*node, error) {
	clean, err := cleanPath(path, true)
	if err != nil {
		return nil, err
	}
	var n *node
	if kind == core.DiskCreate {
		err = s.change(kind, path, func() (err error) {
			n, err = s.create(clean)
			return err
		})
	} else if err = s.fail(kind, path); err == nil {
		n, err = s.openNode(clean)
	}
	if err != nil {
		return nil, pathError(kind.String(), path, err)
	}
	n.opens++
	return n, nil
}

// MakeDir creates a directory and its missing parents.
func (s *FS) MakeDir(path string) error { return s.pathOp(core.DiskMakeDir, path, "") }

// Remove removes a file or an empty directory.
func (s *FS) Remove(path string) error { return s.pathOp(core.DiskRemove, path, "") }

// Rename moves path to pathNew, replacing it.
func (s *FS) Rename(path, pathNew string) error { return s.pathOp(core.DiskRename, path, pathNew) }

// SyncDir makes the directory's entries durable.
func (s *FS) SyncDir(path string) error { return s.pathOp(core.DiskSyncDir, path, "") }

func (s *FS) pathOp(kind core.DiskOpKind, path, pathNew string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return translateError(s.namespace(kind, path, pathNew))
}

// namespace implements the operations on names for both views.
func (s *FS) namespace(kind core.DiskOpKind, path, pathNew string) error {
	clean, err := cleanPath(path, kind == core.DiskRemove || kind == core.DiskRename)
	if err != nil {
		return err
	}
	var cleanNew string
	if kind == core.DiskRename {
		if cleanNew, err = cleanPath(pathNew, true); err != nil {
			return err
		}
	}
	return pathError(kind.String(), path, s.change(kind, path, func() error {
		switch kind {
		case core.DiskMakeDir:
			return s.makeDir(clean)
		case core.DiskRemove:
			return s.remove(clean)
		case core.DiskSyncDir:
			return s.syncDir(clean)
		}
		return s.rename(clean, cleanNew)
	}))
}

// RemoveAll removes path and everything under it.
func (s *FS) RemoveAll(path string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	clean, err := cleanPath(path, true)
	if err != nil {
		return err
	}
	err = s.change(core.DiskRemove, path, func() error { return s.removeAll(clean) })
	return translateError(pathError("remove", path, err))
}

// List returns the directory's entries sorted by name.
func (s *FS) List(path string) ([]core.DirEntry, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	clean, err := cleanPath(path, false)
	if err != nil {
		return nil, err
	}
	if err := s.fail(KindList, path); err != nil {
		return nil, pathError("list", path, err)
	}
	n, err := s.findDir(clean)
	if err != nil {
		return nil, pathError("list", path, err)
	}
	entries := make([]core.DirEntry, 0, len(n.dir.entries))
	for _, name := range namesOf(n.dir.entries) {
		entry := core.DirEntry{Name: name, IsDir: n.dir.entries[name].dir != nil}
		if !entry.IsDir {
			entry.Size = n.dir.entries[name].file.size
		}
		entries = append(entries, entry)
	}
	return entries, nil
}

func namesOf(entries map[string]*node) []string { return slices.Sorted(maps.Keys(entries)) }

// translateError wraps an out-of-space error in core.ErrDiskFull, and returns others unchanged.
func translateError(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w", core.ErrDiskFull, err)
	}
	return err
}

// openFile implements core.File.
type openFile struct {
	fs       *FS
	node     *node
	path     string
	writable bool
	closed   bool
}

// use runs a method under the lock if the file is open.
func (f *openFile) use(kind core.DiskOpKind, method func() error) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.closed {
		return pathError(kind.String(), f.path, syscall.EBADF)
	}
	if !f.writable && kind != core.DiskRead && kind != core.DiskClose && kind != core.DiskSync {
		return pathError(kind.String(), f.path, syscall.EBADF)
	}
	err := method()
	if err == io.EOF {
		return err
	}
	return translateError(pathError(kind.String(), f.path, err))
}

func (f *openFile) ReadAt(p []byte, offset int64) (n int, err error) {
	err = f.use(core.DiskRead, func() (err error) {
		if n, err = f.fs.read(f.node, f.path, p, offset); err == nil && n < len(p) {
			err = io.EOF
		}
		return err
	})
	return n, err
}

func (f *openFile) WriteAt(p []byte, offset int64) (n int, err error) {
	err = f.use(core.DiskWrite, func() (err error) {
		n, err = f.fs.write(f.node, f.path, p, offset)
		return err
	})
	return n, err
}

func (f *openFile) Sync() error {
	return f.use(core.DiskSync, func() error { return f.fs.sync(f.node, f.path, f.node.file.sync) })
}

func (f *openFile) Truncate(size int64) error {
	return f.use(core.DiskTruncate, func() error { return f.fs.truncate(f.node, f.path, size) })
}

func (f *openFile) Allocate(offset, length int64) error {
	return f.use(core.DiskAllocate, func() error {
		return f.fs.allocate(f.node, f.path, offset, length)
	})
}

func (f *openFile) Size() (size int64, err error) {
	err = f.use(core.DiskRead, func() error {
		if err := f.fs.fail(KindSize, f.path); err != nil {
			return err
		}
		size = f.node.file.size
		return nil
	})
	return size, err
}

func (f *openFile) Close() error {
	return f.use(core.DiskClose, func() error {
		f.closed = true
		return f.fs.closeNode(f.node, f.path)
	})
}
