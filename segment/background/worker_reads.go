package background

import (
	"slices"
	"sync"
	"sync/atomic"
)

// workerReads tracks the opens and reads that workers of the class Read have given to the disk.
type workerReads struct {
	mu      sync.Mutex
	lastID  uint64
	pending []uint64      // oldest first; at most one for each worker
	oldest  atomic.Uint64 // pending[0], or 0; shards read it without the lock
}

// WorkerReads identifies the oldest open or read that a worker of the class Read is waiting for, such as that of
// an index that a fetch needs.
func (s *Scheduler) WorkerReads() (id uint64, waiting bool) {
	id = s.workerReads.oldest.Load()
	return id, id != 0
}

// beginRead returns the ID to pass to endRead.
func (s *workerFS) beginRead() uint64 {
	if s.class != Read {
		return 0
	}
	r := &s.scheduler.workerReads
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastID++
	r.pending = append(r.pending, r.lastID)
	r.oldest.Store(r.pending[0])
	return r.lastID
}

func (s *workerFS) endRead(id uint64) {
	if s.class != Read {
		return
	}
	r := &s.scheduler.workerReads
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = slices.DeleteFunc(r.pending, func(other uint64) bool { return other == id })
	var oldest uint64
	if len(r.pending) > 0 {
		oldest = r.pending[0]
	}
	r.oldest.Store(oldest)
}
