package posix

import (
	"math"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// reclaimStepBytes is how much of a removed file is freed at a time. Smaller files are freed at
	// once.
	reclaimStepBytes = 4 << 20

	// reclaimStepsMax is how many steps may be combined when reclaiming falls behind.
	reclaimStepsMax = 64

	// reclaimRateMin is the number of bytes freed per second, unless the backlog would then take
	// longer than reclaimTime.
	reclaimRateMin = 256 << 20
	reclaimTime    = 30 * time.Second

	// reclaimFilesMax limits the removed files held open. Any more are freed immediately.
	reclaimFilesMax = 256
)

// reclaimer frees the space of removed files gradually. A file system mounted with discard discards
// all blocks of a removed file at once, which stalls writes and fsyncs: for more than a second when
// eight gigabytes are deleted.
//
// The name is gone when Remove returns. The unlinked file is truncated step by step until its last
// descriptor is closed here. After a crash, the file system removes it like any orphaned file.
//
// Its goroutine runs only while there is work. It is safe for concurrent use.
type reclaimer struct {
	lock    sync.Mutex
	queue   core.Queue[*File]
	bytes   int64 // total not yet freed
	rate    int64 // bytes per second, while there is a backlog
	running bool
	closed  bool

	fixedStep bool // set by tests, whose results must not depend on the disk's speed
}

// reclaim frees the space of a removed file and closes it.
func (r *reclaimer) reclaim(file *File) {
	if !r.enqueue(file) {
		_ = file.close()
	}
}

// enqueue queues a file if it should be freed in steps.
func (r *reclaimer) enqueue(file *File) bool {
	var stat unix.Stat_t
	if file.stat(&stat) != nil || stat.Nlink > 0 {
		return false // it has another hard link, such as a backup, so keep its data
	}
	_, free, err := file.dir.FS().Space()
	if err != nil {
		free = math.MaxInt64
	}
	r.lock.Lock()
	defer r.lock.Unlock()
	if r.closed || r.queue.Len() >= reclaimFilesMax {
		return false
	}
	r.queue.Push(file)
	r.bytes += stat.Size
	r.rate = max(r.rate, reclaimRateMin,
		int64(float64(r.bytes)/reclaimTimeFor(r.bytes, free).Seconds()))
	if !r.running {
		r.running = true
		go r.run()
	}
	return true
}

// reclaimTimeFor returns the time allowed for freeing a backlog of removed files. That is
// reclaimTime, or less if the backlog exceeds the free space. Retention removes data as fast as it
// is written, so the backlog is as large as everything written during the allowed time. With the
// full reclaimTime, that could fill a small disk.
func reclaimTimeFor(bytes, free int64) time.Duration {
	if free >= bytes {
		return reclaimTime
	}
	return max(time.Duration(float64(reclaimTime)*float64(free)/float64(bytes)), time.Second)
}

func (r *reclaimer) run() {
	step := int64(reclaimStepBytes)
	for file := r.next(); file != nil; file = r.next() {
		size, err := file.size()
		for err == nil && size > step {
			interval, closed := r.stepInterval()
			if closed {
				break
			}
			began := time.Now()
			size -= step
			if err = file.truncate(size); err == nil {
				// Without an fsync after each truncation, the file system would batch the
				// truncations and free all of the space at once.
				err = file.Sync()
			}
			r.recordFreed(step)
			took := time.Since(began)
			if !r.fixedStep {
				step = stepAfter(took, interval)
			}
			time.Sleep(interval - took)
		}
		r.recordFreed(size)
		_ = file.close() // even after a failure; the rest is then freed at once
	}
}

// stepAfter returns how many bytes the next step should free. A slow step is followed by a larger
// one, to maintain the rate. On a saturated disk every step waits for other writes, but space must
// still be freed as fast as those writes use it.
func stepAfter(took, planned time.Duration) int64 {
	return reclaimStepBytes * min(1+int64(took/planned), reclaimStepsMax)
}

// stepInterval returns the time allotted to a step, which leaves the disk to other work between
// steps.
func (r *reclaimer) stepInterval() (interval time.Duration, closed bool) {
	r.lock.Lock()
	defer r.lock.Unlock()
	return time.Duration(reclaimStepBytes * int64(time.Second) / r.rate), r.closed
}

// recordFreed records bytes that were freed.
func (r *reclaimer) recordFreed(bytes int64) {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.bytes -= bytes
}

// next returns the file to work on, or nil if there is none, in which case the goroutine exits.
func (r *reclaimer) next() *File {
	r.lock.Lock()
	defer r.lock.Unlock()
	if r.queue.Len() == 0 {
		r.running, r.rate = false, 0
		return nil
	}
	return r.queue.Pop()
}

// close makes the reclaimer free the remaining files at once, since there are no more writes to
// stall.
func (r *reclaimer) close() {
	r.lock.Lock()
	r.closed = true
	r.lock.Unlock()
}
