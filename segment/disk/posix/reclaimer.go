package posix

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
)

const (
	// reclaimBytesMin is the size above which a removed file is freed in steps.
	reclaimBytesMin = 4 << 20

	// reclaimFilesMax limits the removed files held open. Whoever removes another one frees it, at
	// overflowPressure, because other jobs may be waiting for that worker.
	reclaimFilesMax  = 256
	overflowPressure = 0.85

	// reclaimTime is how long a removed file may keep its space before the pressure rises.
	reclaimTime = 30 * time.Second

	// reclaimPressureMax still frees files in steps.
	reclaimPressureMax = 0.95
)

// reclaimer keeps removed files open while the disk scheduler frees their space. The name is gone when
// Remove returns. After a crash, the file system frees the rest, as it does for any orphaned file.
//
// Its goroutine runs only while there is work. It is safe for concurrent use.
type reclaimer struct {
	scheduler atomic.Pointer[background.Scheduler] // without one, files are freed at once

	lock    sync.Mutex
	queue   core.Queue[removedFile]
	bytes   int64 // of the files that are not closed yet
	running bool
	closed  bool
}

type removedFile struct {
	*File
	bytes int64
	at    time.Time
}

// ScheduleDeletions makes the directory free the space of removed files through a scheduler.
func (s FS) ScheduleDeletions(scheduler *background.Scheduler) {
	s.dir.reclaimer.scheduler.Store(scheduler)
}

// reclaim frees the space of a removed file and closes it.
func (r *reclaimer) reclaim(file *File) {
	var stat unix.Stat_t
	switch scheduler := r.scheduler.Load(); {
	case scheduler == nil || file.stat(&stat) != nil || stat.Nlink > 0:
		_ = file.close() // another hard link, such as a backup, must keep its data
	case stat.Size <= reclaimBytesMin:
		_ = scheduler.Discard(stat.Size, file.close)
	default:
		if removed := (removedFile{file, stat.Size, time.Now()}); !r.enqueue(removed) {
			r.free(removed, overflowPressure)
		}
	}
}

// enqueue counts a file, and queues it if there is room.
func (r *reclaimer) enqueue(file removedFile) bool {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.bytes += file.bytes
	if r.closed || r.queue.Len() >= reclaimFilesMax {
		return false
	}
	r.queue.Push(file)
	if !r.running {
		r.running = true
		go r.run()
	}
	return true
}

func (r *reclaimer) run() {
	for file, ok := r.next(); ok; file, ok = r.next() {
		r.free(file, 0)
	}
}

// next returns the file to work on. If there is none, the goroutine exits.
func (r *reclaimer) next() (file removedFile, ok bool) {
	r.lock.Lock()
	defer r.lock.Unlock()
	if r.running = r.queue.Len() > 0; r.running {
		file = r.queue.Pop()
	}
	return file, r.running
}

func (r *reclaimer) free(file removedFile, least background.Pressure) {
	r.scheduler.Load().Free(file.File, file.bytes, func() background.Pressure {
		var stat unix.Statfs_t
		_ = unix.Fstatfs(file.fd, &stat) // a failure counts as a full disk
		return max(least, r.pressure(time.Since(file.at), int64(stat.Bavail)*blockUnit(&stat)))
	})
	_ = file.close()
	r.lock.Lock()
	defer r.lock.Unlock()
	r.bytes -= file.bytes
}

// pressure returns how urgent it is to free a file that has waited for some time. Retention removes
// data as fast as it is written, so removed files must not use up the free space or fill the queue.
func (r *reclaimer) pressure(waited time.Duration, free int64) background.Pressure {
	r.lock.Lock()
	defer r.lock.Unlock()
	if r.closed {
		return 1
	}
	return min(reclaimPressureMax, max(
		background.Ramp(int64(waited), int64(reclaimTime), int64(4*reclaimTime)),
		background.Ramp(r.bytes, free/8, free),
		background.Ramp(int64(r.queue.Len()), reclaimFilesMax/4, reclaimFilesMax/2*3)))
}

// close makes the reclaimer free the remaining files at once, since there are no more writes to
// stall.
func (r *reclaimer) close() {
	r.lock.Lock()
	r.closed = true
	r.lock.Unlock()
}
