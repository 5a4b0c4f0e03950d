package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// tailBytesMin and tailBytesMax bound the size of a partition's tail slabs. They are small
	// while it is idle, so that 10,000 idle partitions take 40 MiB, and grow while it is busy.
	tailBytesMin = 4 << 10
	tailBytesMax = 256 << 10
)

// tails manages the memory in which logs buffer appended frames and cache them for readers.
type tails struct {
	*environment
	logs   *logLists
	states *stateJobs
	cache  cache
	pool   freeList[chunk]
}

// chunk returns the open chunk with room for n more bytes, or opens one; nil
// when there is no memory.
func (s *tails) chunk(l *Log, n int) *chunk {
	if c := l.chunks.last(); c != nil && c.state == chunkOpen {
		if c.used+n <= c.limit {
			return c
		}
		s.closeChunk(c)
	}
	need := format.FrameHeaderBytes + n
	if l.tail.slab == nil || l.tail.at+need > len(l.tail.slab.Bytes) {
		if l.tail.slab != nil {
			s.release(l)
			// A slab that takes several writebacks to fill would hold its memory mostly unused.
			if l.dirtyBytes+int64(need) > int64(l.tail.size) || s.cache.tailBytes < s.options.CacheBytes/8 {
				l.tail.size = min(2*l.tail.size, tailBytesMax)
			}
		}
		size := max(l.tail.size, need)
		if s.cache.headroom.inUse {
			size = need
		}
		s.evictWhileCold(int64(size))
		slab := s.ports.Slabs.Get(size)
		if slab == nil {
			s.evict(int64(l.tail.size))
			slab = s.ports.Slabs.Get(need)
		}
		if slab == nil {
			if slab = s.reclaimSlab(need); slab == nil {
				return nil
			}
		}
		l.tail.slab, l.tail.at = slab, 0
		s.cache.headroom.charge(len(slab.Bytes))
		s.cache.chargeTail(l, int64(len(slab.Bytes)))
	}
	l.tail.slab.Retain()
	return s.newChunk(l, l.tail.slab, l.tail.at, len(l.tail.slab.Bytes))
}

// newChunk opens a chunk in a slab whose reference it takes over.
func (s *tails) newChunk(l *Log, slab *core.Slab, start, limit int) *chunk {
	c := s.pool.get()
	*c = chunk{
		log: l, slab: slab, start: start, used: start + format.FrameHeaderBytes, limit: limit,
		points:     c.points[:0],
		firstIndex: l.index + 1, lastIndex: l.index, base: l.end, next: l.end, position: -1,
		maxTimestamp: format.TimestampNone,
	}
	l.chunks.push(c)
	return c
}

// closeChunk pads and closes a chunk. The next one starts at an alignment boundary, so that durable
// bytes are never rewritten.
func (s *tails) closeChunk(c *chunk) {
	if c.frameOpen {
		s.closeFrame(c)
	}
	l := c.log
	end := int(format.AlignUp(int64(c.used)))
	clear(c.slab.Bytes[c.used:end])
	c.state = chunkClosed
	if l.dirtyBytes += int64(end - c.start); l.dirtyBytes >= s.options.FlushBytes {
		s.logs.kick(l)
	}
	if c.direct {
		s.cache.add(c, int64(len(c.slab.Bytes)))
	} else {
		l.tail.at = end
		// Count these bytes against the cache budget as part of the chunk instead of the log's
		// tail.
		s.cache.chargeTail(l, -min(int64(end-c.start), l.tail.charged))
		s.cache.add(c, int64(end-c.start))
	}
	if s.cache.burst.admits(s.environment, l) {
		s.cache.burst.add(c)
	}
	s.enforceBudget()
}

// closeOpenChunk closes the log's last chunk if it still accepts frames.
func (s *tails) closeOpenChunk(l *Log) {
	if c := l.chunks.last(); c != nil && c.state == chunkOpen {
		s.closeChunk(c)
	}
}

// freeChunk releases a chunk's memory.
func (s *tails) freeChunk(c *chunk) {
	s.cache.remove(c)
	c.slab.Release()
	s.states.drop(c)
	c.slab, c.log, c.segment = nil, nil, nil
	s.pool = append(s.pool, c)
}

// freeChunks discards all of a log's chunks.
func (s *tails) freeChunks(l *Log) {
	for l.chunks.len() > 0 {
		s.freeChunk(l.chunks.popFirst())
	}
}

// closeOpenFrame closes the log's last frame if it is still collecting batches.
func (s *tails) closeOpenFrame(l *Log) {
	if c := l.chunks.last(); c != nil && c.frameOpen {
		s.closeFrame(c)
	}
}

// openFrameCRC returns the checksum of the open frame's payload. Small batches are summed here, all at
// once, because reading each one right after its copy would wait for the copy's cache misses.
func (c *chunk) openFrameCRC() uint32 {
	return proto.CRCUpdate(c.frameCRC, c.slab.Bytes[c.frameSummed:c.frameUsed])
}

// closeFrame finishes the frame that is collecting batches by writing its header.
func (s *tails) closeFrame(c *chunk) {
	l := c.log
	h := format.FrameHeader{
		Kind: format.FrameData, PayloadCRC: c.openFrameCRC(), Partition: l.id.Partition, Index: l.index,
		Term: l.term, Flags: c.frameFlags,
		Generation: l.generation, BaseOffset: c.frameBase, Span: uint32(l.end - c.frameBase),
		Bytes: uint32(c.frameUsed - c.used - format.FrameHeaderBytes), AppendTime: c.frameTime,
	}
	h.Put(c.slab.Bytes[c.used:])
	at := c.used
	c.used, c.frameOpen = c.frameUsed, false
	if l.applier != nil {
		s.logs.frameClosed(c, at)
	}
}

// release drops the slab in which the log's next chunk would start.
func (s *tails) release(l *Log) {
	if l.tail.slab == nil {
		return
	}
	l.tail.slab.Release()
	l.tail.slab = nil
	s.cache.chargeTail(l, -l.tail.charged)
}

// truncate discards the frames in memory at and after an index, and takes back from the writer any
// chunks that are not durable in the segment.
func (s *tails) truncate(l *Log, next core.Index) {
	for l.chunks.len() > 0 && l.chunks.last().firstIndex >= next {
		if l.issued == l.chunks.len() {
			l.issued--
		}
		s.freeChunk(l.chunks.popLast())
	}
	for l.issued > 0 && l.chunks.at(l.issued-1).state != chunkSealed {
		l.issued--
	}
	l.dirtyBytes = 0
	for i := l.issued; i < l.chunks.len(); i++ {
		c := l.chunks.at(i)
		if c.lastIndex >= next {
			used := c.used
			if c.truncate(next); c.readTo > c.used || l.replica != nil && used-c.used >= core.DirectWriteBytesMin {
				c.relocate() // a reader or a replication link may still be using the truncated bytes
			}
		}
		s.states.drop(c)
		c.segment, c.position = nil, -1
		// A truncated chunk is closed. No write in flight uses its memory now, but the frames that
		// follow belong to a new generation.
		end := int(format.AlignUp(int64(c.used)))
		clear(c.slab.Bytes[c.used:end])
		if c.state == chunkOpen {
			s.cache.add(c, int64(end-c.start))
		}
		c.state = chunkClosed
		l.dirtyBytes += int64(end - c.start)
	}
	s.release(l)
}

// reset releases an idle log's tail and resets its slab size to the minimum.
func (s *tails) reset(l *Log) {
	s.release(l)
	l.tail.size = tailBytesMin
}
