// Package mem is a bucket in memory, for tests and the simulator.
package mem

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/pulsemq/pulsemq/core"
)

// Store holds the objects. Its zero value is an empty bucket.
type Store struct {
	mu      sync.Mutex
	keys    []string // ascending
	objects map[string][]byte
}

// Do runs a request immediately and sets its result.
func (s *Store) Do(_ context.Context, op *core.BucketOp) {
	op.BucketResult = core.BucketResult{}
	switch op.Kind {
	case core.BucketPut:
		s.Put(op.Key, bytes.Join(op.Data, nil))
	case core.BucketGet:
		s.get(op)
	case core.BucketList:
		s.list(op)
	case core.BucketDelete:
		s.Delete(op.Key)
	}
}

// Put stores an object without copying it.
func (s *Store) Put(key string, object []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects == nil {
		s.objects = make(map[string][]byte)
	}
	if at, found := slices.BinarySearch(s.keys, key); !found {
		s.keys = slices.Insert(s.keys, at, key)
	}
	s.objects[key] = object
}

// Object returns the stored bytes, which a test may change to corrupt them.
func (s *Store) Object(key string) ([]byte, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	object, ok := s.objects[key]
	return object, ok
}

// Delete removes an object if it exists.
func (s *Store) Delete(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at, found := slices.BinarySearch(s.keys, key); found {
		s.keys = slices.Delete(s.keys, at, at+1)
		delete(s.objects, key)
	}
}

// Keys returns the keys that begin with a prefix, in ascending order.
func (s *Store) Keys(prefix string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, _ := slices.BinarySearch(s.keys, prefix)
	next := first
	for next < len(s.keys) && strings.HasPrefix(s.keys[next], prefix) {
		next++
	}
	return slices.Clone(s.keys[first:next])
}

func (s *Store) get(op *core.BucketOp) {
	object, ok := s.Object(op.Key)
	if !ok {
		op.Err = fmt.Errorf("get %s: %w", op.Key, core.ErrObjectMissing)
		return
	}
	op.Size = int64(len(object))
	rest := object[min(op.Position, op.Size):]
	for _, part := range op.Data {
		op.Bytes += copy(part, rest[op.Bytes:])
	}
}

func (s *Store) list(op *core.BucketOp) {
	limit, last := min(cmp.Or(op.Limit, core.BucketListMax), core.BucketListMax), op.After
	for _, key := range s.Keys(op.Key) {
		object, _ := s.Object(key)
		entry := core.BucketKey{Key: key, Size: int64(len(object))}
		if dir, _, nested := strings.Cut(key[len(op.Key):], "/"); nested && op.Shallow {
			entry = core.BucketKey{Key: op.Key + dir + "/"}
		}
		if entry.Key <= last {
			continue
		}
		if op.More = len(op.Keys) == limit; op.More {
			return
		}
		op.Keys, last = append(op.Keys, entry), entry.Key
	}
}
