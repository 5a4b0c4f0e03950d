package segment

import (
	"encoding/binary"
	"iter"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file iterates over the frames of a chunk.

// seek returns the position in the slab of the frame with the given index. It starts scanning after
// the frames that have already been copied to the journal.
func (c *chunk) seek(index core.Index) int {
	at := c.start + format.FrameHeaderBytes
	at = max(at, c.placedAt)
	for at < c.used {
		f := readFrameFields(c.slab.Bytes[at:])
		if f.index >= index {
			break
		}
		at += format.FrameHeaderBytes + f.bytes
	}
	return at
}

// framesFrom iterates over the complete frames in memory, starting at an index.
func (l *Log) framesFrom(index core.Index) iter.Seq2[frameFields, []byte] {
	return func(yield func(frameFields, []byte) bool) {
		for i := l.chunks.findIndex(index); i < l.chunks.len(); i++ {
			c := l.chunks.at(i)
			for at := c.start + format.FrameHeaderBytes; at < c.used; {
				f := readFrameFields(c.slab.Bytes[at:])
				end := at + format.FrameHeaderBytes + f.bytes
				if f.index >= index && !yield(f, c.slab.Bytes[at:end]) {
					return
				}
				at = end
			}
		}
	}
}

// truncate truncates the chunk to the frames before an index.
func (c *chunk) truncate(next core.Index) {
	at := c.start + format.FrameHeaderBytes
	c.lastIndex, c.next = c.firstIndex-1, c.base
	for at < c.used {
		f := readFrameFields(c.slab.Bytes[at:])
		if f.index >= next {
			break
		}
		c.lastIndex, c.next = f.index, f.base+core.Offset(f.span)
		at += format.FrameHeaderBytes + f.bytes
	}
	c.used, c.frameOpen, c.placedAt = at, false, 0
	c.truncatePoints(at)
}

// relocate copies the chunk to a new slab. This is rare and must not fail, so it uses the heap.
func (c *chunk) relocate() {
	slab := core.HeapSlabs{}.Get(c.used)
	copy(slab.Bytes[c.start:], c.slab.Bytes[c.start:c.used])
	c.slab.Release()
	c.slab, c.readTo = slab, 0
}

// batches returns a copy of the chunk's record batches.
func (c *chunk) batches() []byte {
	b := make([]byte, 0, c.used-c.start)
	for at := c.start + format.FrameHeaderBytes; at < c.used; {
		f := readFrameFields(c.slab.Bytes[at:])
		if f.kind == format.FrameData {
			b = append(b,
				c.slab.Bytes[at+format.FrameHeaderBytes:at+format.FrameHeaderBytes+f.bytes]...)
		}
		at += format.FrameHeaderBytes + f.bytes
	}
	return b
}

// appendTime returns the append time of the frame at a slab position.
func (c *chunk) appendTime(at int) int64 {
	return int64(binary.BigEndian.Uint64(c.slab.Bytes[at+frameTimeAt:]))
}
