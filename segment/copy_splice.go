package segment

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// copySplice lets a repair combine compacted entries from several replicas, as far as their
// format.CompactionBounds allow. In a copy that doesn't splice, the compacted entries all come from one
// replica and precede all others.
type copySplice struct {
	splices     bool
	uncompacted bool               // it has stored a piece as uncompacted
	numberFirst core.SegmentNumber // the compacted segments that it writes have this number or a higher one
	// The lowest CompactionBounds.Applied of the kept segments, of all pieces, and of those from earlier sources.
	keptApplied, fetchedApplied, earlierApplied offsetLimit
}

// offsetLimit is an upper limit for offsets. The zero value allows all of them.
type offsetLimit struct {
	set    bool
	offset core.Offset
}

func (l offsetLimit) allows(offset core.Offset) bool { return !l.set || offset <= l.offset }

func (l *offsetLimit) lower(offset core.Offset) {
	if l.allows(offset) {
		*l = offsetLimit{true, offset}
	}
}

// maySplice reports whether a compacted local segment may follow the pieces.
func (c *Copy) maySplice(g *segment) bool {
	return c.splices && !c.uncompacted && g.header.Segment < c.numberFirst &&
		c.fetchedApplied.allows(c.log.compactionBounds(g).Dropped)
}

// splice reports whether a piece that ends at an offset may continue the copy.
//
// In the log's compacted part, it marks every piece as compacted. The piece's segment then makes
// compaction start over (see compact.CleanPoints), and apply the kept tombstones to it.
func (c *Copy) splice(p *transfer.Piece, start transfer.Point, next core.Offset) bool {
	bounds := format.CompactionBounds{Applied: start.Offset}
	if p.Compacted {
		bounds = p.Bounds.Within(start.Offset, next)
	} else if start.Offset < c.clean || slices.ContainsFunc(c.log.segments, func(g *segment) bool {
		return start.Index < g.header.ReplacesNext
	}) {
		p.AfterLoss = p.Gap(start) > 0
		p.Compacted = true
	}
	c.uncompacted = c.uncompacted || !p.Compacted
	c.fetchedApplied.lower(bounds.Applied)
	return c.keptApplied.allows(bounds.Dropped) && c.earlierApplied.allows(bounds.Dropped)
}

// endBefore handles a source whose compaction has removed the last entries before a boundary. If h is the
// frame after them, or has absorbed them, it turns h into an empty frame that ends at the boundary.
func (c *Copy) endBefore(h *format.FrameHeader, boundary transfer.Point) bool {
	absorbed := h.Bytes == 0 && h.BaseOffset < boundary.Offset && boundary.Offset <= h.Next()
	if boundary.Index == 0 || h.Index < boundary.Index || h.BaseOffset != boundary.Offset && !absorbed {
		return false
	}
	h.Kind, h.Index, h.Span = format.FrameData, boundary.Index-1, uint32(boundary.Offset-h.BaseOffset)
	h.Flags, h.Bytes, h.PayloadCRC = 0, 0, proto.CRC(nil)
	if term, exact := exactTerm(&c.log.epochs, h.Index); exact {
		h.Term = term
	}
	return true
}

// checkRoomForCompacted is like HasRoomForRepair, for a repair that must fetch all compacted segments.
func (c *Copy) checkRoomForCompacted() error {
	var bytes int64
	for _, g := range c.log.segments {
		if g.header.ReplacesNext != 0 {
			bytes += g.bytes()
		}
	}
	if free := c.store.space.free; free < 2*bytes {
		return fmt.Errorf("the repair needs %d bytes of free disk space, but only %d are free", 2*bytes, free)
	}
	return nil
}
