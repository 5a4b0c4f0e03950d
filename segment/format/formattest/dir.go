package formattest

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// PartitionDir is the directory of a partition.
const PartitionDir = "topics/x/3"

// Dir is an in-memory core.FS that models a power failure: only synced file data and synced
// directory entries survive.
type Dir struct {
	mu      sync.Mutex
	Live    map[string]*dirFile
	Durable map[string]*dirFile
	Dirs    map[string]bool
	// Steps counts mutating operations. Every operation from step FailAt onward fails.
	Steps, FailAt int
	Reads         int
	Garble        bool // reads return data with a flipped bit
}

type dirFile struct {
	data, synced []byte
}

var ErrPowerCut = errors.New("injected: the power is off")

func NewDir() *Dir {
	return &Dir{Live: map[string]*dirFile{}, Durable: map[string]*dirFile{},
		Dirs: map[string]bool{}}
}

// Cut simulates a power failure. It returns a new Dir with only the files and data that survive.
func (f *Dir) Cut() *Dir {
	c := NewDir()
	maps.Copy(c.Dirs, f.Dirs)
	for name, file := range f.Durable {
		twin := &dirFile{data: slices.Clone(file.synced), synced: slices.Clone(file.synced)}
		c.Live[name], c.Durable[name] = twin, twin
	}
	return c
}

// Put creates a file that is immediately durable.
func (f *Dir) Put(name string, b []byte) {
	file := &dirFile{data: slices.Clone(b), synced: slices.Clone(b)}
	f.Live[name], f.Durable[name] = file, file
	f.Dirs[path.Dir(name)] = true
}

func (f *Dir) Get(t testing.TB, name string) []byte {
	t.Helper()
	file := f.Live[name]
	if file == nil {
		t.Fatalf("no file %s", name)
	}
	return file.data
}

func (f *Dir) Names() []string { return slices.Sorted(maps.Keys(f.Live)) }

func (f *Dir) step() error {
	f.Steps++
	if f.FailAt > 0 && f.Steps >= f.FailAt {
		return ErrPowerCut
	}
	return nil
}

func (f *Dir) Open(name string) (core.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	file := f.Live[name]
	if file == nil {
		return nil, fmt.Errorf("open %s: %w", name, fs.ErrNotExist)
	}
	return &dirHandle{f, file}, nil
}
func (f *Dir) OpenRead(name string) (core.File, error) { return f.Open(name) }

func (f *Dir) Create(name string) (core.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.step(); err != nil {
		return nil, err
	}
	if f.Live[name] != nil {
		return nil, fmt.Errorf("create %s: %w", name, fs.ErrExist)
	}
	f.Live[name] = &dirFile{}
	return &dirHandle{f, f.Live[name]}, nil
}

func (f *Dir) MakeDir(name string) error { f.Dirs[name] = true; return nil }

func (f *Dir) Remove(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.Live[name] == nil {
		return fmt.Errorf("remove %s: %w", name, fs.ErrNotExist)
	}
	if err := f.step(); err != nil {
		return err
	}
	delete(f.Live, name)
	return nil
}

func (f *Dir) RemoveAll(name string) error {
	maps.DeleteFunc(f.Live, func(n string, _ *dirFile) bool {
		return n == name || strings.HasPrefix(n, name+"/")
	})
	return nil
}

func (f *Dir) Rename(from, to string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.step(); err != nil {
		return err
	}
	if f.Live[from] == nil {
		return fmt.Errorf("rename %s: %w", from, fs.ErrNotExist)
	}
	f.Live[to] = f.Live[from]
	delete(f.Live, from)
	return nil
}

func (f *Dir) SyncDir(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.step(); err != nil {
		return err
	}
	maps.DeleteFunc(f.Durable, func(n string, _ *dirFile) bool {
		return path.Dir(n) == name && f.Live[n] == nil
	})
	for n, file := range f.Live {
		if path.Dir(n) == name {
			f.Durable[n] = file
		}
	}
	return nil
}

func (f *Dir) List(name string) ([]core.DirEntry, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	found := map[string]core.DirEntry{}
	for n, file := range f.Live {
		rest := n
		if name != "." && name != "" {
			var under bool
			if rest, under = strings.CutPrefix(n, name+"/"); !under {
				continue
			}
		}
		if first, _, deep := strings.Cut(rest, "/"); deep {
			found[first] = core.DirEntry{Name: first, IsDir: true}
		} else {
			found[rest] = core.DirEntry{Name: rest, Size: int64(len(file.data))}
		}
	}
	if len(found) == 0 && !f.Dirs[name] {
		return nil, fmt.Errorf("list %s: %w", name, fs.ErrNotExist)
	}
	var entries []core.DirEntry
	for _, n := range slices.Sorted(maps.Keys(found)) {
		entries = append(entries, found[n])
	}
	return entries, nil
}

func (f *Dir) Space() (total, free int64, err error) { return 1 << 40, 1 << 39, nil }

type dirHandle struct {
	in   *Dir
	file *dirFile
}

func (h *dirHandle) ReadAt(b []byte, at int64) (int, error) {
	h.in.mu.Lock()
	defer h.in.mu.Unlock()
	h.in.Reads++
	if at >= int64(len(h.file.data)) {
		return 0, io.EOF
	}
	n := copy(b, h.file.data[at:])
	if h.in.Garble && n > 0 {
		b[n/2] ^= 4
	}
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

func (h *dirHandle) WriteAt(b []byte, at int64) (int, error) {
	h.in.mu.Lock()
	defer h.in.mu.Unlock()
	if err := h.in.step(); err != nil {
		n := min(len(b)/2, len(b))
		h.grow(at + int64(n))
		copy(h.file.data[at:], b[:n])
		return n, err
	}
	h.grow(at + int64(len(b)))
	return copy(h.file.data[at:], b), nil
}

func (h *dirHandle) grow(size int64) {
	if n := size - int64(len(h.file.data)); n > 0 {
		h.file.data = append(h.file.data, make([]byte, n)...)
	}
}

func (h *dirHandle) Sync() error {
	h.in.mu.Lock()
	defer h.in.mu.Unlock()
	if err := h.in.step(); err != nil {
		return err
	}
	h.file.synced = slices.Clone(h.file.data)
	return nil
}

func (h *dirHandle) Size() (int64, error) { return int64(len(h.file.data)), nil }

func (h *dirHandle) Truncate(size int64) error {
	h.grow(size)
	h.file.data = h.file.data[:size]
	return nil
}

func (h *dirHandle) Allocate(offset, length int64) error {
	h.grow(offset + length)
	return nil
}

func (h *dirHandle) Close() error { return nil }
