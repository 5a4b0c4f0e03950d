package cold

import (
	"math/bits"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// requestsAhead is the number of requests that one sequential reader overlaps at most.
	requestsAhead = 4
	// streamsMax limits the readers whose positions the cache remembers.
	streamsMax = 256
)

// stream is the position of a reader that may be reading sequentially. Readers are anonymous, so those
// that are in the same block share a stream.
type stream struct {
	partition  core.PartitionID
	base, next core.Offset // of the block that it is in
	window     int64       // the bytes to read ahead; 0 until it has moved on to a second block
	usedAt     int64
}

// follow finds the stream that is in a block or just before it, and moves it there. It also counts the
// streams that read ahead.
func (c *Cache) follow(id core.PartitionID, b *object.Block) (s *stream, active int64) {
	var before, unused *stream
	for i := range c.streams {
		switch k := &c.streams[i]; {
		case k.partition == id && k.base == b.Base:
			s = k
		case k.partition == id && k.next == b.Base:
			before = k
		default:
			if k.window > 0 && c.shard.Now < k.usedAt+c.cacheTime(activeTimes) {
				active++
			}
			if unused == nil || k.usedAt < unused.usedAt {
				unused = k
			}
		}
	}
	switch size := c.options.DownloadBytes; {
	case s != nil:
	case before != nil:
		s = before
		s.window = min(max(2*s.window, size/2), requestsAhead*size)
	case len(c.streams) < streamsMax:
		c.streams = append(c.streams, stream{})
		s = &c.streams[len(c.streams)-1]
	default:
		s = unused
		s.window = 0
	}
	s.partition, s.base, s.next, s.usedAt = id, b.Base, b.Next, c.shard.Now
	return s, active + 1
}

// readAhead is called for each read of a block. If the reader is sequential, it downloads the blocks
// from there on. The active readers share three quarters of the cache for that.
func (c *Cache) readAhead(p *port.Partition, b *object.Block) {
	s, active := c.follow(p.ID, b)
	share := c.options.MemoryBytes / 2 * 3 / 4 / active
	window := min(s.window, share)
	if window < max(c.options.DownloadBytes/2, 2) {
		return
	}
	size := min(int64(1)<<(bits.Len64(uint64(window/2))-1), c.options.DownloadBytes)
	a := ahead{cache: c, partition: p.ID, from: b.Base, limit: p.OffloadedEnd(), size: size,
		requests: window / size, room: share}
	a.walk(p.Manifest.Entries, nil)
}

// ahead is one pass over the blocks that a reader will need next.
//
// It divides each object into ranges of size bytes, and downloads the blocks that begin in one range
// together. The ranges don't move with the reader, so the requests stay large.
type ahead struct {
	cache       *Cache
	partition   core.PartitionID
	from, limit core.Offset
	size        int64
	requests    int64 // ranges left
	room        int64 // memory left
}

// walk visits the entries of a manifest or a page, and reports whether the pass continues after them.
// It gets the header of one more object than it needs, so that the next pass doesn't wait for it.
func (a *ahead) walk(entries object.Entries, parent *item) bool {
	entries = entries.From(a.from)
	for i := range entries {
		e := &entries[i]
		if e.Base >= a.limit {
			return false
		}
		if e.MaxTimestamp == format.TimestampNone {
			continue
		}
		switch index := a.index(e, parent); {
		case index != nil && e.IsPage():
			if !a.walk(index.page, index) {
				return false
			}
		case a.requests <= 0 || e.IsPage():
			return false
		case index == nil:
			a.requests -= (e.RecordBytes + a.size - 1) / a.size
		default:
			a.object(index)
		}
	}
	return true
}

// mayStart reports whether read-ahead may start a request. It never competes with waiting readers.
func (a *ahead) mayStart() bool {
	c := a.cache
	return c.downloads < downloadsMax*3/4 && c.queuedIndexes.front() == nil && c.queuedBlocks.front() == nil
}

// index returns the page or the header of an entry if it is ready, and otherwise downloads it.
func (a *ahead) index(e *object.Entry, parent *item) *item {
	c := a.cache
	it := c.indexes[indexKey{a.partition, *e}]
	if it != nil && it.state == ready {
		c.touch(it)
		return it
	}
	if it == nil && a.mayStart() {
		if it = c.addIndex(a.partition, e, parent); !c.download([]*item{it}) {
			c.remove(it)
		}
	}
	return nil
}

// object visits the ranges of an object.
func (a *ahead) object(header *item) {
	blocks := header.header.Blocks
	rangeOf := func(i int) int64 { return (blocks[i].Position - object.HeaderBytes) / a.size }
	for first, next := header.header.Find(a.from), 0; first < len(blocks) && a.requests > 0; first = next {
		for next = first; next < len(blocks) && rangeOf(next) == rangeOf(first) && blocks[next].Base < a.limit; next++ {
			a.room -= int64(core.SlabClassBytes(blocks[next].Bytes()))
		}
		if a.requests--; next == first || a.room < 0 || !a.blocks(header, first, next) {
			a.requests = 0
		}
	}
}

// blocks downloads those of a range's blocks that are missing, and reports whether it could. It marks
// the others as used.
func (a *ahead) blocks(header *item, first, next int) bool {
	for first < next {
		end := first
		for end < next && header.blocks[end] == nil {
			end++
		}
		if end > first && !(a.mayStart() && a.download(header, first, end)) {
			return false
		}
		if end < next && header.blocks[end] != nil { // the download may have evicted it
			a.cache.touch(header.blocks[end])
		}
		first = end + 1
	}
	return true
}

// download starts one request for consecutive blocks, if there is memory for all of them.
func (a *ahead) download(header *item, first, next int) bool {
	c, items, fits := a.cache, make([]*item, 0, next-first), true
	for number := first; number < next && fits; number++ {
		it := c.addBlock(header, number)
		items, fits = append(items, it), c.allocate(it, c.evictForReadAhead)
	}
	if fits && c.download(items) {
		return true
	}
	for _, it := range items {
		c.remove(it)
	}
	return false
}
