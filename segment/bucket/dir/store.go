// Package dir is a bucket in a directory, which may be on a network file system. A key is the path
// of a file.
package dir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/pulsemq/pulsemq/core"
)

// callsMax limits the requests that are inside system calls. Each can block a thread forever if a
// network file system hangs.
const callsMax = 64

// Store is a bucket in a directory.
type Store struct {
	// Requires, if set, returns a directory that must exist before a key can be put, or "".
	Requires func(key string) (prefix string)
	// Disk is nil outside a broker.
	Disk *SharedDisk

	root   string
	create bool
	calls  chan struct{}
	stat   func(path string) (fs.FileInfo, error) // of a listed file; tests replace it

	// dirs is held while directories are created or removed, so that a put never uses a directory
	// whose name another put has not yet synced.
	dirs sync.Mutex
	// cleaned holds the day on which each upload directory was last cleaned.
	cleaned sync.Map

	unfinished listings
}

// Open returns the bucket in a directory. If create is set, a missing directory is an empty bucket
// and the first put creates it. Otherwise every request fails while it is missing.
func Open(root string, create bool) *Store {
	return &Store{root: filepath.Clean(root), create: create, calls: make(chan struct{}, callsMax), stat: os.Stat,
		unfinished: listings{byPrefix: map[string]*listing{}}}
}

// Do runs a request and sets its result. A system call can't be interrupted, so the work runs on
// another goroutine, which Do abandons at the deadline.
func (s *Store) Do(ctx context.Context, op *core.BucketOp) {
	ctx, cancel := context.WithTimeout(ctx, core.BucketDeadline)
	defer cancel()
	request, data, done := *op, &payload{size: int64(op.DataBytes()), parts: op.Data}, make(chan core.BucketResult, 1)
	defer data.detach()
	var result core.BucketResult
	select {
	case s.calls <- struct{}{}:
		go func() {
			defer func() { <-s.calls }()
			if ctx.Err() == nil {
				done <- s.run(&request, data)
			}
		}()
	case <-ctx.Done():
	}
	select {
	case result = <-done:
	case <-ctx.Done():
		result.Err = ctx.Err()
	}
	if result.Err != nil {
		result = core.BucketResult{Err: fmt.Errorf("%s %q in %s: %w", op.Kind, op.Key, s.root, result.Err)}
	}
	op.BucketResult = result
}

func (s *Store) run(op *core.BucketOp, data *payload) (result core.BucketResult) {
	if result.Err = checkKey(op); result.Err != nil {
		return result
	}
	if _, err := os.Stat(s.root); errors.Is(err, fs.ErrNotExist) && !s.create {
		result.Err = fmt.Errorf("%w: the directory does not exist; create or mount it, or correct remote.url",
			core.ErrBucketDenied)
		return result
	}
	switch op.Kind {
	case core.BucketPut:
		result.Err = s.put(op.Key, data)
	case core.BucketGet:
		result = s.get(op, data)
	case core.BucketList:
		result = s.list(op)
	case core.BucketDelete:
		result.Err = s.delete(op.Key)
	}
	if errors.Is(result.Err, fs.ErrPermission) {
		result.Err = fmt.Errorf("%w: %w", core.ErrBucketDenied, result.Err)
	}
	return result
}

// checkKey rejects keys that could lead outside the bucket or to an unfinished upload.
func checkKey(op *core.BucketOp) error {
	key := op.Key
	if op.Kind == core.BucketList {
		if key == "" {
			return nil
		}
		key = strings.TrimSuffix(key, "/")
	}
	if !fs.ValidPath(key) || strings.Contains("/"+key, "/.") {
		return fmt.Errorf("%w: the key is not valid", core.ErrBucketDenied)
	}
	return nil
}

func (s *Store) path(key string) string { return filepath.Join(s.root, filepath.FromSlash(key)) }
