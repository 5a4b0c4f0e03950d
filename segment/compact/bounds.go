package compact

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Bounds returns the bounds of the first segment. The others must follow it in the same log.
func Bounds(segments []Segment) format.CompactionBounds {
	h := &segments[0].Header
	if h.ReplacesNext == 0 {
		return format.CompactionBounds{Applied: h.BaseOffset}
	}
	b := h.Bounds.Within(h.BaseOffset, segments[0].End.NextOffset)
	for i := range segments {
		// A pass doesn't rewrite a segment that needs no change, so the bounds of its later outputs apply too.
		if later := &segments[i].Header; later.Segment > h.Segment {
			b.Applied = max(b.Applied, later.Bounds.Applied)
		}
	}
	return b
}

// outputBounds returns the bounds for the header of a group's output.
func (c *Pass) outputBounds(group []Segment) format.CompactionBounds {
	if c.TrimOnly && len(group) == 1 {
		return group[0].Header.Bounds
	}
	if c.TrimOnly {
		return format.CompactionBounds{}
	}
	b := format.CompactionBounds{Applied: c.CleanNext, Dropped: c.droppable}
	for i := range group {
		b.Dropped = max(b.Dropped, Bounds(group[i:i+1]).Dropped)
	}
	if len(c.Skipped) > 0 { // the pass may have missed keys, so only earlier passes count
		for i := range c.Segments {
			if c.Segments[i].End.Index <= group[len(group)-1].End.Index {
				b.Applied = min(b.Applied, Bounds(c.Segments[i:]).Applied)
			}
		}
	}
	return b
}

// highestApplied returns the highest Applied in the segments' headers. It is below the clean point if the pass that
// moved that point has skipped a segment, or has recorded no bounds.
func highestApplied(segments []Segment) (applied core.Offset) {
	for i := range segments {
		applied = max(applied, segments[i].Header.Bounds.Applied)
	}
	return applied
}
