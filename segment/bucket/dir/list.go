package dir

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// listTriesMax lets a list finish even while a sweep keeps deleting its keys.
const listTriesMax = 3

// readDirEntries is the number of directory entries that a list reads at a time.
const readDirEntries = 4096

func (s *Store) list(op *core.BucketOp) core.BucketResult {
	limit := min(cmp.Or(op.Limit, core.BucketListMax), core.BucketListMax)
	for try := 1; ; try++ {
		l := lister{store: s, after: op.After, shallow: op.Shallow, wanted: limit + 1}
		if err := l.walk(op.Key); err != nil {
			return core.BucketResult{Err: err}
		}
		// A key that was deleted during the list may have a replacement that the list has missed.
		if !l.sawDelete || try == listTriesMax {
			return core.BucketResult{Keys: l.keys[:min(limit, len(l.keys))], More: len(l.keys) > limit}
		}
	}
}

// lister collects the first keys after a given one.
type lister struct {
	store   *Store
	after   string
	shallow bool
	wanted  int

	keys      []core.BucketKey
	sawDelete bool
}

// walk adds the keys under a prefix, in ascending order, until it has enough.
func (l *lister) walk(prefix string) error {
	for last := ""; ; {
		keys, err := l.nextEntries(prefix, last)
		if err != nil {
			return err
		}
		for _, last = range keys {
			if err := l.add(last); err != nil || len(l.keys) == l.wanted {
				return err
			}
		}
		if len(keys) < l.wanted {
			return nil
		}
	}
}

func (l *lister) add(key string) error {
	switch isDir := strings.HasSuffix(key, "/"); {
	case isDir && l.shallow:
		l.keys = append(l.keys, core.BucketKey{Key: key})
		return nil
	case isDir:
		return l.walk(key)
	}
	info, err := l.store.stat(l.store.path(key))
	if errors.Is(err, fs.ErrNotExist) {
		l.sawDelete = true
		return nil
	} else if err == nil {
		l.keys = append(l.keys, core.BucketKey{Key: key, Size: info.Size(), Modified: info.ModTime().UnixMilli()})
	}
	return err
}

// nextEntries returns the first entries of a directory that sort after last and may hold wanted
// keys. A directory's key ends in "/". It reads the whole directory, but its memory does not grow
// with it.
func (l *lister) nextEntries(prefix, last string) (keys []string, err error) {
	dir, err := os.Open(l.store.path(prefix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer dir.Close()
	for {
		entries, err := dir.ReadDir(readDirEntries)
		if err == io.EOF || errors.Is(err, fs.ErrNotExist) { // it may have been removed meanwhile
			return keys, nil
		} else if err != nil {
			return nil, err
		}
		full := len(keys) == l.wanted
		for _, entry := range entries {
			if full && entry.Name() > keys[l.wanted-1][len(prefix):] {
				continue
			}
			key := prefix + entry.Name()
			if entry.IsDir() {
				key += "/"
			}
			holdsAfter := entry.IsDir() && !l.shallow && strings.HasPrefix(l.after, key)
			if !strings.HasPrefix(entry.Name(), ".") && key > last && (key > l.after || holdsAfter) {
				keys = append(keys, key)
			}
		}
		slices.Sort(keys)
		keys = keys[:min(len(keys), l.wanted)]
	}
}
