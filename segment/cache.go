package segment

import "github.com/pulsemq/pulsemq/core"

// cache enforces the memory budget for closed chunks, which accept no more frames. Chunks that are
// durable in a segment (sealed) stay for readers until the memory is needed. Other chunks are
// flushed before they are evicted.
//
// Each closed chunk is in one of three lists, which are FIFO across all of the shard's partitions.
type cache struct {
	// A chunk starts in recent. Together with followed, that list is limited to Options.CacheBytes.
	recent chunkList
	// followed has the sealed chunks of follower replicas. Most consumers read from leaders, so
	// these chunks are evicted first.
	followed chunkList
	// history has sealed chunks that no longer fit in recent, up to Options.HistoryBytes. They don't
	// count against the budget, so a large history does not let more unwritten data pile up.
	history chunkList
	// origins lists, for each reactor, the chunks that are in its slabs.
	origins [core.ReactorsMax + 1]chunkList
	packer  packer
	// headroom is charged for new tail slabs. An entry that fits in its log's tail takes no more memory.
	headroom headroom

	bytes       int64 // in closed chunks and open tails
	tailBytes   int64 // the part of bytes that is in open tails
	burst       burst // the part of bytes that is exempt from the budget
	tailCursor  int   // where evictOpen resumes in the active logs
	evicting    bool
	evictCursor *chunk // where evictSealed resumes; nil means the oldest chunk
	readUntil   int64  // monotonic; readers are assumed to exist until then
}

const (
	// evictScanMax limits the chunks that one eviction examines.
	evictScanMax = 64

	// followedShare is the part of the budget that followers keep when leaders need memory, so that
	// a new leader has the newest frames.
	followedShare = 8

	// History is evicted when the shard's arena is within 1/historySpareShare of the budget of
	// becoming scarce, so that it never delays an append.
	historySpareShare = 4

	// evictTailsMax limits how many open tails (buffers that are still collecting small batches)
	// one eviction flushes to their segments.
	evictTailsMax = 8

	// openTailBytesMin is the memory that open tails may always use, however small the budget is.
	openTailBytesMin = 8 << 20

	// idleCacheBytes is the cache size while there are no readers. It is enough for a consumer that
	// starts at the newest records. A larger cache would touch new memory pages for nothing. Where
	// the kernel or a hypervisor must allocate and zero each page, touching new pages is the
	// largest cost of producing.
	idleCacheBytes = 64 << 20

	// newestKeptBytes of the cache are never given up to avoid a page fault, because even consumers
	// and followers that keep up may need them.
	newestKeptBytes = 16 << 20

	// idleCacheNanos is how long after the last read the cache assumes that there are no readers.
	idleCacheNanos = 60e9

	// idleCacheScanMax limits the chunks examined per attempt to shrink the cache to
	// idleCacheBytes.
	idleCacheScanMax = 8

	// evictBatchBytes is how much is evicted when memory runs out. The amount covers several of the
	// allocator's memory blocks, because a block can be reused for buffers of another size only
	// after all of its buffers (slabs) are freed.
	evictBatchBytes = 16 << 20
)

// add inserts a closed chunk into the eviction list. Open chunks are left out, because those of
// rarely written partitions would pile up at the list's old end. The evict method examines only a
// few chunks, so it would never get past them.
func (k *cache) add(c *chunk, bytes int64) {
	c.charged = bytes
	k.bytes += bytes
	c.list = &k.recent
	c.list.push(c, byAge)
	if c.origin = c.slab.Origin; c.origin != 0 {
		k.origins[c.origin].push(c, byOrigin)
	}
}

// seal records that a chunk is durable in its segment.
func (k *cache) seal(c *chunk) {
	k.burst.remove(c)
	if c.log.following {
		k.move(c, &k.followed)
	}
}

// move makes a closed chunk the newest of another list.
func (k *cache) move(c *chunk, to *chunkList) {
	k.unlist(c)
	c.list = to
	to.push(c, byAge)
}

func (k *cache) unlist(c *chunk) {
	if k.evictCursor == c {
		k.evictCursor = c.links[byAge].newer
	}
	c.list.remove(c, byAge)
	c.list = nil
}

// recordRead records that the cache has a reader.
func (k *cache) recordRead(now int64) { k.readUntil = now + idleCacheNanos }

// remove unlinks a chunk. It also accepts an open chunk, which was never added.
func (k *cache) remove(c *chunk) {
	if c.list == nil {
		return
	}
	k.burst.remove(c)
	k.unlist(c)
	if c.origin != 0 {
		k.origins[c.origin].remove(c, byOrigin)
	}
	k.bytes -= c.charged
	c.charged = 0
}

// budgeted returns the bytes that count against the budget.
func (k *cache) budgeted() int64 { return k.bytes - k.burst.total() - k.history.bytes }

// overLimit reports whether either of two amounts exceeds twice the budget: the memory in closed
// chunks that cannot be evicted yet, or the memory in open tails. A few open tails are always
// allowed, because every append needs one.
func (k *cache) overLimit(budget int64) bool {
	limit := 2 * budget
	return k.budgeted()-k.tailBytes > limit || k.tailBytes > max(limit, openTailBytesMin)
}

// chargeTail accounts for the memory of a log's open tail, the buffer that collects its small
// batches. With thousands of quiet partitions, these buffers use most of the cache.
func (k *cache) chargeTail(l *Log, bytes int64) {
	l.tail.charged += bytes
	k.tailBytes += bytes
	k.bytes += bytes
}
