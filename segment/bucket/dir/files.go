package dir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// uploadsDir holds files while they are written. Each top-level directory has one, so that a
// cluster writes only under its own prefix.
const uploadsDir = ".uploads"

// put writes a temporary file, syncs it and renames it, so that an object is never seen in part.
func (s *Store) put(key string, data *payload) error {
	top, _, nested := strings.Cut(key, "/")
	if !nested {
		top = ""
	}
	uploads, target := filepath.Join(s.root, top, uploadsDir), s.path(key)
	var file *os.File
	err := s.inDir(uploads, func() (err error) {
		file, err = os.CreateTemp(uploads, "")
		return err
	})
	if err != nil {
		return err
	}
	if err = s.checkRequired(key); err == nil { // after the file is open, which keeps its volume mounted
		err = newTransfer(file).write(data, s.Disk)
	}
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err == nil {
		err = s.inDir(filepath.Dir(target), func() error { return os.Rename(file.Name(), target) })
	}
	if err != nil {
		_ = os.Remove(file.Name()) // if this fails too, removeAbandoned does it later
		return err
	}
	s.removeAbandoned(uploads)
	if err := core.SyncPath(filepath.Dir(target)); err != nil {
		return err
	}
	// This flushes the rename on a drive that ignores FUA (ADR 4). The object may already be deleted.
	if err := core.SyncPath(target); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (s *Store) checkRequired(key string) error {
	if s.Requires == nil {
		return nil
	}
	prefix := s.Requires(key)
	_, err := os.Stat(s.path(prefix))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s is missing; check that the directory is mounted", core.ErrBucketDenied, prefix)
	}
	return err
}

// inDir makes sure that a directory exists, and then calls add to put a file in it.
func (s *Store) inDir(dir string, add func() error) error {
	s.dirs.Lock()
	defer s.dirs.Unlock()
	if err := s.makeDir(dir); err != nil {
		return err
	}
	return add()
}

func (s *Store) makeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == s.root && !s.create {
		return err
	}
	if dir != s.root {
		if err := s.makeDir(filepath.Dir(dir)); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return core.SyncPath(filepath.Dir(dir))
}

// removeAbandoned removes, once a day, the temporary files that crashes have left.
func (s *Store) removeAbandoned(uploads string) {
	today := time.Now().YearDay()
	if last, _ := s.cleaned.Swap(uploads, today); last == today {
		return
	}
	entries, _ := os.ReadDir(uploads) // a failure only delays the cleanup
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > core.Day {
			_ = os.Remove(filepath.Join(uploads, entry.Name()))
		}
	}
}

// missingError explains why a key has no file. If the key requires other files and the directory has no
// files at all, it is probably the mount point of a volume that is not mounted.
func (s *Store) missingError(key string) error {
	if s.Requires == nil || s.Requires(key) == "" {
		return core.ErrObjectMissing
	}
	err := fmt.Errorf("%w: the directory has no files; mount it, or correct remote.url", core.ErrBucketDenied)
	_ = fs.WalkDir(os.DirFS(s.root), ".", func(_ string, entry fs.DirEntry, unreadable error) error {
		if unreadable != nil || entry.IsDir() {
			return nil
		}
		err = core.ErrObjectMissing
		return fs.SkipAll
	})
	return err
}

func (s *Store) get(op *core.BucketOp, data *payload) core.BucketResult {
	file, err := os.Open(s.path(op.Key))
	if errors.Is(err, fs.ErrNotExist) {
		err = s.missingError(op.Key)
	}
	if err != nil {
		return core.BucketResult{Err: err}
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return core.BucketResult{Err: err}
	} else if info.IsDir() {
		return core.BucketResult{Err: core.ErrObjectMissing}
	}
	n, err := newTransfer(file).read(data, op.Position, min(op.Position+data.size, info.Size()))
	return core.BucketResult{Err: err, Bytes: n, Size: info.Size()}
}

// delete removes a file, and the directories that this leaves empty. If another node is just
// putting a file into one of them, that put fails and is retried.
func (s *Store) delete(key string) error {
	path := s.path(key)
	if err := os.Remove(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	s.dirs.Lock()
	dir := filepath.Dir(path)
	for ; dir != s.root; dir = filepath.Dir(dir) {
		if filepath.Dir(dir) == s.root {
			if entries, _ := os.ReadDir(dir); len(entries) == 1 {
				_ = os.Remove(filepath.Join(dir, uploadsDir)) // it stays if it is in use
			}
		}
		if os.Remove(dir) != nil {
			break
		}
	}
	s.dirs.Unlock()
	if err := core.SyncPath(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
