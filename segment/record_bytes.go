package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// RecordBytesFrom is like Log.TotalBytesFrom, but leaves out state frames, and is slower. If it needs a segment's
// index for that, it starts loading the index and counts the whole segment.
func (s *Store) RecordBytesFrom(l *Log, offset core.Offset) (bytes int64) {
	if l.firstStored() > offset && l.offloadLimit() > offset {
		remoteEnd := l.manifest().Next
		bytes, offset = l.TotalBytesFrom(offset)-l.BytesFrom(remoteEnd), remoteEnd
	}
	for i, g := range l.segments {
		if g.next <= max(offset, g.header.BaseOffset) {
			continue
		}
		var stateFrames int64
		if g.indexJob == nil || g.statsKnown {
			stateFrames, _ = s.retention.stateFrameBytes(l.segments[i : i+1])
		}
		bytes += bytesFrom(offset, g.header.BaseOffset, g.next, g.bytes()-stateFrames)
	}
	for i := max(l.issued, l.chunks.findOffset(offset)); i < l.chunks.len(); i++ {
		bytes += l.chunks.at(i).recordBytesFrom(offset)
	}
	if c := l.chunks.last(); c != nil && c.frameOpen {
		bytes += bytesFrom(offset, c.frameBase, l.end, int64(c.frameUsed-c.used))
	}
	return bytes
}

// recordBytesFrom returns the size of the chunk's closed data frames from an offset on.
func (c *chunk) recordBytesFrom(offset core.Offset) (bytes int64) {
	for at := c.find(offset); at < c.used; {
		f := readFrameFields(c.slab.Bytes[at:])
		size := format.FrameHeaderBytes + f.bytes
		if at += size; f.kind == format.FrameData {
			bytes += bytesFrom(offset, f.base, f.base+core.Offset(f.span), int64(size))
		}
	}
	return bytes
}
