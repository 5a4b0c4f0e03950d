package mem

import (
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"github.com/pulsemq/pulsemq/segment/disk/contract"
)

// node is a file or a directory. Names are stored in directories, so a node can be renamed. It
// survives without a name while it is open or while a crash could restore its name.
type node struct {
	file   *fileData  // nil for a directory
	dir    *directory // nil for a file
	opens  int        // open handles of a file
	linked bool       // it has a name now
}

// directory holds a directory's entries, both current and as of the last SyncDir.
type directory struct {
	entries map[string]*node
	durable map[string]*node
}

func newFile() *node { return &node{file: newFileData(), linked: true} }

func newDirectory() *node {
	return &node{dir: &directory{entries: map[string]*node{}, durable: map[string]*node{}},
		linked: true}
}

// change is a namespace operation that no SyncDir has made durable yet. A crash keeps all of its
// edits or none, so a rename is atomic.
type change []edit

// edit points a name in a directory at a node. A nil node removes the name.
type edit struct {
	parent *node
	name   string
	node   *node
}

// find walks to the node that a valid path names.
func (s *FS) find(path string) (*node, error) {
	at := s.root
	if path == "." {
		return at, nil
	}
	for name := range strings.SplitSeq(path, "/") {
		if at.dir == nil {
			return nil, syscall.ENOTDIR
		}
		next := at.dir.entries[name]
		if next == nil {
			return nil, syscall.ENOENT
		}
		at = next
	}
	return at, nil
}

// findDir is like find, for a path that must name a directory.
func (s *FS) findDir(path string) (*node, error) {
	n, err := s.find(path)
	if err == nil && n.dir == nil {
		err = syscall.ENOTDIR
	}
	return n, err
}

// parent returns the directory that contains path, and the last component of path.
func (s *FS) parent(path string) (*node, string, error) {
	parent, name := ".", path
	if i := strings.LastIndexByte(path, '/'); i >= 0 {
		parent, name = path[:i], path[i+1:]
	}
	at, err := s.findDir(parent)
	return at, name, err
}

// apply makes a change visible and records it as not yet durable.
func (s *FS) apply(c change) {
	for _, e := range c {
		if e.node == nil {
			delete(e.parent.dir.entries, e.name)
		} else {
			e.parent.dir.entries[e.name] = e.node
		}
	}
	s.changes = append(s.changes, c)
}

func (s *FS) create(path string) (*node, error) {
	parent, name, err := s.parent(path)
	if err != nil {
		return nil, err
	}
	if parent.dir.entries[name] != nil {
		return nil, syscall.EEXIST
	}
	n := newFile()
	s.apply(change{{parent, name, n}})
	return n, nil
}

func (s *FS) openNode(path string) (*node, error) {
	n, err := s.find(path)
	if err != nil {
		return nil, err
	}
	if n.file == nil {
		return nil, syscall.EISDIR
	}
	return n, nil
}

func (s *FS) makeDir(path string) error {
	if path == "." {
		return nil
	}
	at := s.root
	for name := range strings.SplitSeq(path, "/") {
		if at.dir == nil {
			return syscall.ENOTDIR
		}
		next := at.dir.entries[name]
		if next == nil {
			next = newDirectory()
			s.apply(change{{at, name, next}})
		}
		at = next
	}
	if at.dir == nil {
		return syscall.EEXIST
	}
	return nil
}

func (s *FS) remove(path string) error {
	parent, name, err := s.parent(path)
	if err != nil {
		return err
	}
	n := parent.dir.entries[name]
	if n == nil {
		return syscall.ENOENT
	}
	if n.dir != nil && len(n.dir.entries) > 0 {
		return syscall.ENOTEMPTY
	}
	s.apply(change{{parent, name, nil}})
	s.unlink(n)
	return nil
}

// removeAll removes from the leaves up, like the real call, so a crash may leave it partly done.
func (s *FS) removeAll(path string) error {
	n, err := s.find(path)
	if err == syscall.ENOENT {
		return nil
	}
	if err != nil {
		return err
	}
	if n.dir != nil {
		for _, name := range namesOf(n.dir.entries) {
			if err := s.removeAll(path + "/" + name); err != nil {
				return err
			}
		}
	}
	return s.remove(path)
}

func (s *FS) rename(path, pathNew string) error {
	parent, name, err := s.parent(path)
	if err != nil {
		return err
	}
	n := parent.dir.entries[name]
	if n == nil {
		return syscall.ENOENT
	}
	parentNew, nameNew, err := s.parent(pathNew)
	if err != nil {
		return err
	}
	if pathNew == path {
		return nil
	}
	if strings.HasPrefix(pathNew, path+"/") {
		return syscall.EINVAL // a directory can't be moved into itself
	}
	replaced := parentNew.dir.entries[nameNew]
	if replaced != nil {
		switch {
		case replaced.dir != nil && n.dir == nil:
			return syscall.EISDIR
		case replaced.dir == nil && n.dir != nil:
			return syscall.ENOTDIR
		case replaced.dir != nil && len(replaced.dir.entries) > 0:
			return syscall.ENOTEMPTY
		}
	}
	s.apply(change{{parent, name, nil}, {parentNew, nameNew, n}})
	if replaced != nil {
		s.unlink(replaced)
	}
	return nil
}

// syncDir makes the directory's entries durable. A rename that involves the directory becomes
// durable as a whole, as in a journaling file system.
func (s *FS) syncDir(path string) error {
	n, err := s.findDir(path)
	if err != nil {
		return err
	}
	kept := s.changes[:0]
	for _, c := range s.changes {
		if slices.ContainsFunc(c, func(e edit) bool { return e.parent == n }) {
			c.makeDurable()
		} else {
			kept = append(kept, c)
		}
	}
	clear(s.changes[len(kept):])
	s.changes = kept
	return nil
}

func (c change) makeDurable() {
	for _, e := range c {
		if e.node == nil {
			delete(e.parent.dir.durable, e.name)
		} else {
			e.parent.dir.durable[e.name] = e.node
		}
	}
}

// unlink removes a node's name. Its space is freed once it is no longer open.
func (s *FS) unlink(n *node) {
	n.linked = false
	s.reclaim(n)
}

func (s *FS) reclaim(n *node) {
	if n.file != nil && !n.linked && n.opens == 0 {
		s.used -= int64(n.file.pages.count) * pageBytes
	}
}

// cleanPath checks a path as every disk does.
func cleanPath(path string, file bool) (string, error) {
	if file {
		return contract.FilePath(path)
	}
	return contract.Path(path)
}

// pathError gives an errno the form that the os package gives it.
func pathError(op, path string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: path, Err: err}
}
