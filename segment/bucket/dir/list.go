package dir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sort"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// listTriesMax lets a list finish even while a sweep keeps deleting its keys.
const listTriesMax = 3

func (s *Store) list(op *core.BucketOp) core.BucketResult {
	limit := min(cmp.Or(op.Limit, core.BucketListMax), core.BucketListMax)
	seen := s.unfinished.resume(op)
	for try := 1; ; try++ {
		l := lister{store: s, seen: seen, after: op.After, shallow: op.Shallow, wanted: limit + 1}
		if err := l.walk(op.Key); err != nil {
			return core.BucketResult{Err: err}
		}
		// A key that was deleted during the list may have a replacement that the list has missed.
		if l.sawDelete && try < listTriesMax {
			seen = newListing()
			continue
		}
		if len(l.keys) <= limit {
			return core.BucketResult{Keys: l.keys}
		}
		s.unfinished.pause(op, l.keys[limit-1].Key, seen)
		return core.BucketResult{Keys: l.keys[:limit], More: true}
	}
}

// lister collects the first keys after a given one.
type lister struct {
	store   *Store
	seen    *listing
	after   string
	shallow bool
	wanted  int

	keys      []core.BucketKey
	sawDelete bool
}

// walk adds the keys under a prefix, in ascending order, until it has enough.
func (l *lister) walk(prefix string) error {
	entries, err := l.entries(prefix)
	if err != nil {
		return err
	}
	first := sort.Search(len(entries), func(i int) bool {
		holdsAfter := !l.shallow && strings.HasSuffix(entries[i], "/") && strings.HasPrefix(l.after, prefix+entries[i])
		return holdsAfter || prefix+entries[i] > l.after
	})
	for _, name := range entries[first:] {
		if err := l.add(prefix + name); err != nil || len(l.keys) == l.wanted {
			return err
		}
	}
	delete(l.seen.dirs, prefix)
	return nil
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

// entries returns the sorted names in a directory. The name of a subdirectory ends in "/".
func (l *lister) entries(prefix string) (names []string, err error) {
	if names, ok := l.seen.dirs[prefix]; ok {
		return names, nil
	}
	entries, err := os.ReadDir(l.store.path(prefix))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // it may have been removed meanwhile
		return nil, err
	}
	for _, entry := range entries {
		switch name := entry.Name(); {
		case strings.HasPrefix(name, "."):
		case entry.IsDir():
			names = append(names, name+"/")
		default:
			names = append(names, name)
		}
	}
	slices.Sort(names)
	l.seen.dirs[prefix] = names
	return names, nil
}
