package latencytest

import (
	"iter"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// pool runs jobs as coroutines, so that their blocking I/O takes simulated time.
type pool struct {
	size    int
	queue   core.Queue[func()]
	workers []*worker
	current *worker // nil outside of jobs
}

type worker struct {
	due   int64
	next  func() (int64, bool)
	yield func(int64) bool
	stop  func()
}

func (h *shard) Submit(job core.Job) bool {
	h.node.pool.queue.Push(func() {
		job.Run()
		job.Done()
		h.due = h.node.now
	})
	return true
}

func (p *pool) sleepUntil(at int64) {
	if p.current != nil {
		p.current.yield(at)
	}
}

// runWorkers resumes the jobs that are due, and returns when the next one is.
func (n *node) runWorkers() int64 {
	p, next := &n.pool, int64(math.MaxInt64)
	for len(p.workers) < p.size && p.queue.Len() > 0 {
		w, job := &worker{}, p.queue.Pop()
		w.next, w.stop = iter.Pull(func(yield func(int64) bool) { w.yield = yield; job() })
		p.workers = append(p.workers, w)
	}
	p.workers = slices.DeleteFunc(p.workers, func(w *worker) bool {
		running := true
		if w.due <= n.now {
			p.current = w
			w.due, running = w.next()
			p.current = nil
		}
		next = min(next, w.due)
		return !running
	})
	return next
}

func (n *node) stopWorkers() {
	n.now += 60e9 // so that nothing is limited
	for _, w := range n.pool.workers {
		w.stop()
	}
}

// block makes a job wait for a request to the disk.
func (n *node) block(kind core.DiskOpKind, bytes int64) {
	if n.pool.current != nil {
		n.pool.sleepUntil(n.disk.Start(mem.Request{Kind: kind, Bytes: bytes, Metadata: true}, n.now))
	}
}

// timedFS is the file system of the jobs. Writes stay in the page cache until an fsync.
type timedFS struct {
	core.FS
	node *node
}

func (s timedFS) wrap(f core.File, err error) (core.File, error) {
	if err != nil {
		return nil, err
	}
	return &timedFile{File: f, node: s.node}, nil
}

func (s timedFS) Open(path string) (core.File, error)     { return s.wrap(s.FS.Open(path)) }
func (s timedFS) OpenRead(path string) (core.File, error) { return s.wrap(s.FS.OpenRead(path)) }
func (s timedFS) Create(path string) (core.File, error)   { return s.wrap(s.FS.Create(path)) }

func (s timedFS) SyncDir(path string) error {
	s.node.block(core.DiskSyncDir, 0)
	return s.FS.SyncDir(path)
}

// Remove frees a file's space through the scheduler, like the real file system.
func (s timedFS) Remove(path string) error {
	if f, err := s.Open(path); err == nil {
		defer f.Close()
		size, _ := f.Size()
		defer s.node.scheduler.Free(f, size, func() background.Pressure { return 0 })
	}
	return s.FS.Remove(path)
}

type timedFile struct {
	core.File
	node  *node
	dirty int64
}

func (f *timedFile) ReadAt(p []byte, offset int64) (int, error) {
	f.node.block(core.DiskRead, int64(len(p)))
	return f.File.ReadAt(p, offset)
}

func (f *timedFile) WriteAt(p []byte, offset int64) (int, error) {
	f.dirty += int64(len(p))
	return f.File.WriteAt(p, offset)
}

func (f *timedFile) Truncate(size int64) error {
	before, _ := f.Size()
	f.node.block(core.DiskTruncate, max(before-size, 0))
	return f.File.Truncate(size)
}

func (f *timedFile) Sync() error {
	if f.dirty > 0 {
		f.node.block(core.DiskWrite, f.dirty)
	}
	f.dirty = 0
	f.node.block(core.DiskSync, 0)
	return f.File.Sync()
}
