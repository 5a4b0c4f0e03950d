package cold

import (
	"container/list"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// downloadsMax limits the downloads that are in flight or being verified.
	downloadsMax = 32
	// jobsMax limits the jobs that the cache has with the workers, which producers need too.
	jobsMax = 2
	// pendingMax limits the items that are not ready or failed yet. Beyond it, reads that need another
	// one get OVERLOADED.
	pendingMax = 16 << 10
	// busyPause is how long the cache waits when the bucket's port or the workers are full.
	busyPause = 5e6
)

// Stats holds a cache's metrics.
type Stats struct {
	ColdHits     uint64 `metric:"pulsemq_remote_cache_hits_total Reads of offloaded records that the cache has served."`
	ColdMisses   uint64 `metric:"pulsemq_remote_cache_misses_total Reads of offloaded records that had to wait for a download."`
	ColdFailures uint64 `metric:"pulsemq_remote_read_failures_total Downloads for consumers that failed because an object is missing, unusable or denied."`
	ColdCorrupt  uint64 `metric:"pulsemq_remote_corrupt_blocks_total Downloaded blocks that had corrupt records."`
	ColdBytes    int64  `metric:"pulsemq_remote_cache_bytes Memory that holds downloaded records, including downloads in progress."`
	ColdPending  int    `metric:"pulsemq_remote_downloads_pending Blocks, headers and pages that are waiting to be downloaded, or being downloaded."`
}

// Cache is a shard's reader of offloaded records. It implements port.ColdReader.
//
// Invariants: ColdBytes is the size of the items' slabs. The timer is armed while the cache holds
// anything that it may have to evict, or has work that it could not start.
type Cache struct {
	Stats
	shard   *port.Shard
	options *port.RemoteOptions

	indexes map[indexKey]*item // pages and headers; a header holds its blocks
	// The items that may be evicted, least recently used first. A block is fresh until a reader has
	// reached its end, and spent from then on. The other list has the items without a slab.
	fresh, spent, other list.List

	// Pages and headers have their own queue, because they don't wait for memory.
	queuedIndexes, queuedBlocks turns

	downloads int                  // in flight or being verified
	jobs      core.Queue[core.Job] // waiting for a worker; at most one per download or lookup
	running   int                  // jobs that the workers have
	lookups   int                  // in progress
	pinned    int                  // lookups that hold a slab

	streams []stream

	woken      core.Queue[*port.Download] // their readers have yet to be woken
	timer      port.Timer
	due        int64 // of the timer, if it is armed
	quietUntil int64 // no failure is logged before this time
}

// Init prepares the cache, which uses no memory until a reader needs it.
func (c *Cache) Init(shard *port.Shard) { c.shard, c.options = shard, &shard.Options.Remote }

// Expire is the timer's callback.
func (c *Cache) Expire() { c.run() }

// run continues after a timer, a request or a job. Only run wakes readers, so that no reader is called
// back from within a read.
func (c *Cache) run() {
	c.expireItems()
	c.start()
	for c.woken.Len() > 0 {
		c.woken.Pop().Wake()
	}
}

// runAt makes sure that run is called by a monotonic time.
func (c *Cache) runAt(at int64) {
	if !c.timer.Armed || at < c.due {
		c.due = at
		c.shard.Wheel.Arm(&c.timer, c, at)
	}
}

// wake schedules a call to an item's readers.
func (c *Cache) wake(it *item) {
	if it.download.Waiting() > 0 {
		c.woken.Push(&it.download)
		c.runAt(c.shard.Now)
	}
}

// start starts as many jobs and downloads as it can.
func (c *Cache) start() {
	for c.jobs.Len() > 0 && c.running < jobsMax {
		if !c.shard.Ports.Workers.Submit(*c.jobs.Front()) {
			c.runAt(c.shard.Now + busyPause)
			break
		}
		c.jobs.Pop()
		c.running++
	}
	for c.startNext(&c.queuedIndexes) || c.startNext(&c.queuedBlocks) {
	}
}

// startNext takes the next item off a queue, and reports whether it could. An item that waits for
// memory blocks those after it. Otherwise small blocks could keep a large one waiting forever.
func (c *Cache) startNext(queue *turns) bool {
	it := queue.front()
	switch {
	case it == nil || c.downloads >= downloadsMax || c.shard.Stopping:
		return false
	case it.unwanted():
		c.remove(it)
	case c.shard.Ports.Bucket == nil:
		c.fail(it, errNoBucket)
	case it.isBlock() && !c.allocate(it, c.evictForReader):
		if c.ColdBytes > 0 || c.pinned > 0 {
			return false
		}
		// The block is a single batch that is larger than the whole cache.
		if !c.allocateFrom(&c.shard.Ledger.Slabs, it) {
			c.fail(it, errNoMemory)
			break
		}
		fallthrough
	default:
		if !c.download([]*item{it}) {
			c.runAt(c.shard.Now + busyPause)
			return false
		}
	}
	queue.pop()
	return true
}
