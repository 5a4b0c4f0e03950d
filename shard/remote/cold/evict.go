package cold

import (
	"container/list"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// othersMax is the number of unused pages, headers and failures that stay cached. Newer ones than
	// CacheTime may exceed it, up to pendingMax.
	othersMax = 1024

	// The following times are multiples of RemoteOptions.CacheTime.

	// activeTimes is how long a sequential reader counts as active after a read.
	activeTimes = 5
	// idleTimes is how long an unused item stays cached.
	idleTimes = 30
)

// cacheTime returns a multiple of RemoteOptions.CacheTime, in nanoseconds.
func (c *Cache) cacheTime(times int64) int64 { return times * int64(c.options.CacheTime) }

// moveTo makes an item the most recently used one of a list.
func (c *Cache) moveTo(l *list.List, it *item) {
	if it.usedAt = c.shard.Now; it.list == l {
		l.MoveToBack(it.element)
		return
	}
	it.unlist()
	it.list, it.element = l, l.PushBack(it)
	c.runAt(it.usedAt + c.cacheTime(idleTimes))
}

// touch marks an item as used.
func (c *Cache) touch(it *item) {
	if it.list != nil {
		c.moveTo(it.list, it)
	}
}

func (it *item) unlist() {
	if it.list != nil {
		it.list.Remove(it.element)
		it.list, it.element = nil, nil
	}
}

// oldest returns the least recently used item of a list, or nil.
func oldest(l *list.List) *item {
	if l.Len() == 0 {
		return nil
	}
	return l.Front().Value.(*item)
}

// allocate gets a slab for a block. It evicts the blocks that victim returns until there is room.
func (c *Cache) allocate(it *item, victim func() *item) bool {
	for !c.allocateFrom(c.shard.Ports.ColdSlabs, it) {
		old := victim()
		if old == nil {
			return false
		}
		c.remove(old)
	}
	return true
}

func (c *Cache) allocateFrom(slabs core.SlabSource, it *item) bool {
	if it.slab = slabs.Get(it.block.Bytes()); it.slab != nil {
		c.ColdBytes += int64(len(it.slab.Bytes))
	}
	return it.slab != nil
}

func (c *Cache) free(it *item) {
	if it.slab != nil {
		c.ColdBytes -= int64(len(it.slab.Bytes))
		it.slab.Release()
		it.slab = nil
	}
}

// evictForReader chooses the block that makes room for one that a reader needs. A fresh block is safe
// for CacheTime after its arrival, so that its readers get something out of it however many others
// wait. Using it doesn't extend that time, so slow readers cannot keep the others out.
func (c *Cache) evictForReader() *item {
	if it := oldest(&c.spent); it != nil {
		return it
	}
	for e := c.fresh.Front(); e != nil; e = e.Next() {
		it := e.Value.(*item)
		safeUntil := it.arrivedAt + c.cacheTime(1)
		if c.shard.Now >= safeUntil {
			return it
		}
		c.runAt(safeUntil)
	}
	return nil
}

// evictForReadAhead chooses the block that makes room for one that no reader needs yet. It spares the
// blocks that an active reader has yet to read.
func (c *Cache) evictForReadAhead() *item {
	if it := oldest(&c.spent); it != nil {
		return it
	}
	if it := oldest(&c.fresh); it != nil && c.shard.Now >= it.usedAt+c.cacheTime(activeTimes) {
		return it
	}
	return nil
}

// expireItems removes the items that nobody has used for a while, and surplus pages and headers.
func (c *Cache) expireItems() {
	for _, l := range [...]*list.List{&c.fresh, &c.spent, &c.other} {
		for it := oldest(l); it != nil; it = oldest(l) {
			until := it.usedAt + c.cacheTime(idleTimes)
			if l == &c.other && l.Len() > othersMax {
				until = it.usedAt + c.cacheTime(1)
			}
			if c.shard.Now < until && (l != &c.other || l.Len() <= pendingMax) {
				c.runAt(until)
				break
			}
			c.remove(it)
		}
	}
}
