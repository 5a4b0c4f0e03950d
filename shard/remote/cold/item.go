package cold

import (
	"cmp"
	"container/list"
	"errors"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// logInterval is the shortest time between two log messages about failed downloads.
const logInterval = 60e9

var (
	errNoBucket = errors.New("this node has no remote.url")
	errNoMemory = errors.New("remote.memory has no room for the block")
)

type state uint8

const (
	queued state = iota
	downloading
	backingOff
	ready
	failed
	removed
)

// indexKey identifies a page or a header. It has the whole entry, because a download is verified only
// against that, and a bucket can give two different entries the same name.
type indexKey struct {
	partition core.PartitionID
	entry     object.Entry
}

// item is a page, a header or a block, from the moment that somebody wants it.
//
// Invariants: an item is in one of the cache's lists if it is ready or failed, and has no children. So
// the way to a block stays cached for as long as the block does. Only a block that is downloading or
// ready has a slab.
type item struct {
	cache     *Cache
	partition core.PartitionID
	entry     *object.Entry // of the page or the object
	parent    *item         // nil if the entry is in the manifest itself
	children  int
	block     *object.Block // nil for a page or a header
	number    int           // of the block in its object

	state    state
	download port.Download
	timer    port.Timer // ends the backoff or the failure
	attempts int
	// wantedUntil keeps a download going for a reader that polls instead of waiting. It is 0 for an
	// item that only read-ahead has asked for.
	wantedUntil int64
	suspect     []hole // the holes that the previous download had

	list              *list.List
	element           *list.Element
	arrivedAt, usedAt int64

	contents
	slab   *core.Slab
	blocks []*item // of a header, by number; nil where a block is not in the cache
}

func (it *item) isBlock() bool { return it.block != nil }

func (it *item) pending() bool { return it.state < ready }

// data returns the bytes of a block.
func (it *item) data() []byte { return it.slab.Bytes[:it.block.Bytes()] }

// unwanted reports whether every reader has given up on the item.
func (it *item) unwanted() bool {
	return it.download.Waiting() == 0 && it.cache.shard.Now >= it.wantedUntil
}

// addIndex adds the page or the header of an entry.
func (c *Cache) addIndex(id core.PartitionID, e *object.Entry, parent *item) *item {
	if c.indexes == nil {
		c.indexes = make(map[indexKey]*item)
	}
	it := c.add(&item{partition: id, entry: new(*e), parent: parent})
	c.indexes[indexKey{id, *e}] = it
	return it
}

// addBlock adds a block of the object whose header is given.
func (c *Cache) addBlock(header *item, number int) *item {
	header.blocks[number] = c.add(&item{partition: header.partition, entry: header.entry, parent: header,
		block: &header.header.Blocks[number], number: number})
	return header.blocks[number]
}

func (c *Cache) add(it *item) *item {
	it.cache = c
	c.ColdPending++
	if it.parent != nil {
		it.parent.children++
		it.parent.unlist()
	}
	return it
}

// enqueue queues an item for a download.
func (c *Cache) enqueue(it *item) {
	if it.state = queued; it.isBlock() {
		c.queuedBlocks.push(it)
	} else {
		c.queuedIndexes.push(it)
	}
}

// remove forgets an item that has no children and is not being downloaded.
func (c *Cache) remove(it *item) {
	c.setState(it, removed)
	c.shard.Wheel.Disarm(&it.timer)
	it.download.Ended = true
	it.unlist()
	c.free(it)
	if it.isBlock() {
		it.parent.blocks[it.number] = nil
	} else {
		delete(c.indexes, indexKey{it.partition, *it.entry})
	}
	if parent := it.parent; parent != nil {
		if parent.children--; parent.children == 0 {
			c.moveTo(&c.other, parent)
		}
	}
}

// setState ends an attempt, and has the item's readers read again.
func (c *Cache) setState(it *item, s state) {
	if it.pending() && s >= ready {
		c.ColdPending--
	}
	it.state, it.arrivedAt = s, c.shard.Now
	c.wake(it)
}

// succeed makes a verified download available to readers.
func (c *Cache) succeed(it *item, verified contents) {
	c.setState(it, ready)
	it.contents, it.suspect, it.download.Ended = verified, nil, true
	if it.isBlock() {
		c.moveTo(&c.fresh, it)
		return
	}
	if it.header != nil {
		it.blocks = make([]*item, len(it.header.Blocks))
	}
	c.moveTo(&c.other, it)
}

// retry downloads an item again after a backoff. Its readers are woken meanwhile, so that they notice
// if their records have been trimmed, and so that the retries end when no reader is left.
func (c *Cache) retry(it *item, cause error) {
	c.warn(it, "a download from the bucket failed, and will be retried", cause)
	c.free(it)
	c.setState(it, backingOff)
	wait := int64(min(c.options.DownloadBackoffMin<<min(it.attempts, 16), c.options.DownloadBackoffMax))
	it.attempts++
	c.shard.Wheel.Arm(&it.timer, it, c.shard.Now+wait-int64(c.shard.Ports.Nonce()%uint64(wait/2+1)))
}

// fail records an error that another attempt would not fix. The error is cached until a reader has
// seen it, and then for FailureTime. If no reader has asked for the item, that time starts now.
func (c *Cache) fail(it *item, cause error) {
	if status := c.shard.RemoteStatus(); errors.Is(cause, core.ErrObjectMissing) && status.SeenUntil == 0 &&
		(status.Problem != "" || status.Mode != port.RemoteFenced) { // a wrong URL also looks like a missing object
		cause = errors.New("the bucket is unavailable: " + cmp.Or(status.Problem, "this node has not found its cluster in remote.url yet"))
	}
	c.ColdFailures++
	c.warn(it, "offloaded records cannot be read from the bucket", cause)
	c.free(it)
	c.setState(it, failed)
	text := cause.Error()
	if key := it.entry.Key(it.partition); !strings.Contains(text, key) { // driver errors already include the key
		text = key + ": " + text
	}
	it.download.Failure = proto.CodeStorageError.Errorf(
		"cannot read offsets [%d, %d) from tiered storage: %s", it.entry.Base, it.entry.Next, text)
	c.moveTo(&c.other, it)
	if it.wantedUntil == 0 {
		c.expireSoon(it)
	}
}

// expireSoon removes an item after FailureTime, so that the next reader downloads it again.
func (c *Cache) expireSoon(it *item) {
	if !it.timer.Armed {
		c.shard.Wheel.Arm(&it.timer, it, c.shard.Now+int64(c.options.FailureTime))
	}
}

// Expire ends a backoff, or removes an item that has failed or is corrupt.
func (it *item) Expire() {
	if it.state == backingOff {
		it.cache.enqueue(it)
	} else {
		it.cache.remove(it)
	}
	it.cache.run()
}

func (c *Cache) warn(it *item, message string, cause error) {
	if c.shard.Now >= c.quietUntil {
		c.quietUntil = c.shard.Now + logInterval
		c.shard.Ports.Log.Warn(message, "key", it.entry.Key(it.partition), "error", cause)
	}
}
