package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file covers what is known about a segment's frames without reading them.

// indexed reports whether the segment's index covers an offset.
func (g *segment) indexed(offset core.Offset) bool {
	return g.indexComplete() || g.index != nil && len(g.index.Entries) > 0 && g.index.Entries[0].Offset <= offset
}

// indexComplete reports whether the segment's complete index is loaded.
func (g *segment) indexComplete() bool {
	return g.index != nil && g.indexFrom <= format.FileHeaderBytes
}

// indexStart returns the file position from which the loaded index covers the segment.
func (g *segment) indexStart() int64 {
	if g.index == nil {
		return g.position
	}
	return g.indexFrom
}

// indexChunk adds a chunk's frames to the index of its segment.
func (g *segment) indexChunk(c *chunk) {
	if g.index == nil {
		g.index = format.NewIndex(g.header.BaseOffset, g.header.BaseIndex)
		g.indexFrom, g.index.LastIndex = g.position, g.lastIndex // earlier frames are indexed on demand
	}
	g.statsKnown = false
	for at := c.start + format.FrameHeaderBytes; at < c.used; {
		b := c.slab.Bytes[at:]
		h := format.DecodeFrameHeader(b)
		g.index.NoteGap(&h)
		g.index.AddFrame(&h, c.position+int64(at-c.start),
			b[format.FrameHeaderBytes:format.FrameHeaderBytes+int(h.Bytes)])
		if h.Index == g.header.BaseIndex {
			g.appendFirst = h.AppendTime
		}
		g.appendLast = h.AppendTime // the wall clock may have been set back since the frame before
		at += format.FrameHeaderBytes + int(h.Bytes)
	}
}

// cacheIndexStats saves the statistics of a complete index, so that they outlive it.
func (g *segment) cacheIndexStats() {
	g.statsKnown, g.maxTimestamp, g.stateFrameBytes = true, g.index.MaxTimestamp, g.index.StateFrameBytes
}

// maxTime returns the segment's greatest timestamp, or an upper bound for it.
func (g *segment) maxTime() int64 {
	if g.indexComplete() {
		return g.index.MaxTimestamp
	}
	return g.maxTimestamp
}

// bytes returns the segment's size without its header. It is an upper bound if the segment is unmeasured.
func (g *segment) bytes() int64 { return g.position - g.unusedBytes - format.FileHeaderBytes }

// measuredBytes returns a lower bound for the segment's size, for decisions that delete records.
func (g *segment) measuredBytes() int64 {
	if g.unmeasured {
		return 0
	}
	return g.bytes()
}

// measure takes an unmeasured segment's size from its complete index.
func (g *segment) measure() {
	if g.unmeasured {
		end := max(format.AlignUp(g.index.End), format.FileHeaderBytes)
		g.unmeasured, g.unusedBytes = false, max(g.position-end, 0)
	}
}

// stateFrameSize returns the size of the segment's state frames, if known.
func (g *segment) stateFrameSize() int64 {
	if g.indexComplete() {
		return g.index.StateFrameBytes
	}
	return g.stateFrameBytes
}
