//go:build linux

package uring

import (
	"sync"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

// workerPool runs the operations other than reads, writes and syncs on a few worker threads. Both
// channels have room for every pending operation, so sends never block.
type workerPool struct {
	dir     *posix.Dir
	waker   core.Waker
	queue   chan workerTask
	done    chan workerResult
	workers sync.WaitGroup

	// doneCount counts the operations in the done channel. The shard checks it after calling
	// PrepareToPark and before sleeping. It is a separate atomic because len(done) could be read
	// before workers can see that call, and a wakeup would be lost.
	doneCount atomic.Int32
}

type workerTask struct {
	slot int32
	op   *core.DiskOp
	file *posix.File
}

// workerResult is a completed operation, with the file that it opened.
type workerResult struct {
	slot int32
	file *posix.File
}

func newWorkerPool(dir *posix.Dir, waker core.Waker, options Options) *workerPool {
	n := &workerPool{
		dir:   dir,
		waker: waker,
		queue: make(chan workerTask, options.OpsMax),
		done:  make(chan workerResult, options.OpsMax),
	}
	for range options.Workers {
		n.workers.Go(n.work)
	}
	return n
}

func (n *workerPool) work() {
	for task := range n.queue {
		file := n.dir.Execute(task.op, task.file)
		n.done <- workerResult{task.slot, file}
		n.doneCount.Add(1)
		n.waker.Kick()
	}
}

func (n *workerPool) submit(at int32, s *slot) { n.queue <- workerTask{at, s.op, s.file} }

func (n *workerPool) ready() bool { return n.doneCount.Load() > 0 }

// reap returns a result. The pool must be ready.
func (n *workerPool) reap() workerResult {
	n.doneCount.Add(-1)
	return <-n.done
}

func (n *workerPool) close() {
	close(n.queue)
	n.workers.Wait()
}
