package segment

import (
	"cmp"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// A repair is a copy that keeps the log's intact segments instead of fetching them again (ADR 14). It
// fetches the corrupt segments, and the entries from the last one that is both applied and durable in a
// segment. It ends with the source's state, like any copy.

// repairCompactionDelay is how long each piece of a repair postpones compaction, which would replace
// the segments that the repair has kept.
const repairCompactionDelay = 30e9

var errKeptChanged = errors.New("a segment that the repair has kept was compacted, deleted or found corrupt")

// copyReuse tracks the parts of a copy that did not come from its current source.
type copyReuse struct {
	keeps     bool       // it keeps intact segments
	cutAt     core.Index // if not 0, the next segment is kept up to the entry before this index
	fetched   bool       // it has a piece
	compacted bool       // its last piece was compacted
	mixed     bool       // it has a kept segment, or a piece from an earlier source
	// clean is the offset up to which the kept segments claim that the log is compacted. No later pass
	// would apply the tombstones or aborts of records that were fetched below it.
	clean    core.Offset
	termEnds []termEnd
	copySplice
}

// termEnd is a copy's last entry of a term.
type termEnd struct {
	term  core.Term
	index core.Index
}

// BeginRepair is like BeginCopy, for a log that is corrupt.
func (s *Store) BeginRepair(l *Log) (*Copy, error) {
	c, err := s.BeginCopy(l)
	if err != nil || len(l.segments) == 0 {
		return c, err
	}
	c.keeps, c.splices, c.numberFirst = true, l.options.Compact, l.nextSegment
	first := &l.segments[0].header
	// The copy begins where the source says if the log lacks its start, or if the bucket has the records.
	if l.lastCorruptSegment(l.offloadLimit()) < 0 && !slices.ContainsFunc(l.corruptRanges, func(d CorruptRange) bool {
		return d.Start < first.BaseOffset && d.Next > l.start || d.IndexNext != 0 && d.IndexFirst < first.BaseIndex
	}) {
		c.dataDir.Next = transfer.Point{Index: first.BaseIndex, Offset: first.BaseOffset}
		c.keepIntact()
	}
	return c, nil
}

// HasRoomForRepair reports whether the free disk space exceeds twice the size of the segments that a
// repair is likely to fetch.
func (s *Store) HasRoomForRepair(l *Log) bool {
	var bytes int64
	for i, g := range l.segments {
		if g.header.ReplacesNext != 0 && g.header.Bounds.Applied == 0 || !l.isIntact(i) {
			bytes += g.bytes()
		}
	}
	return s.space.free > 2*bytes
}

// isIntact reports whether the i-th segment has no known corruption, and reaches the next one.
func (l *Log) isIntact(i int) bool {
	g := l.segments[i]
	if g.removing || i+1 < len(l.segments) && l.segments[i+1].header.BaseIndex != g.lastIndex+1 {
		return false
	}
	return !slices.ContainsFunc(l.corruptRanges, func(d CorruptRange) bool {
		switch {
		case d.Cause == errStateLost:
			return false
		case d.File == g.path, d.IndexFirst <= g.lastIndex && d.IndexNext > g.header.BaseIndex:
			return true
		case d.Start == d.Next && d.IndexNext == 0:
			return g.header.BaseOffset <= d.Start && d.Start <= g.next
		}
		return d.Start < g.next && d.Next > g.header.BaseOffset
	})
}

// keepLimit returns the index below which a repair may keep entries. The entry at that index is always
// fetched, because a state must follow an entry in the same segment.
func (l *Log) keepLimit() core.Index { return min(l.sealed.Index, l.replica.applied) }

// keepable returns the segment that can continue the copy, or nil.
func (c *Copy) keepable() *segment {
	l, next := c.log, c.dataDir.Next
	i, found := slices.BinarySearchFunc(l.segments, next.Index, func(g *segment, index core.Index) int {
		return cmp.Compare(g.header.BaseIndex, index)
	})
	if !c.keeps || c.compacted && !c.splices || !found || next.Index >= l.keepLimit() {
		return nil
	}
	g := l.segments[i]
	if g.header.BaseOffset != next.Offset || g.lastIndex < next.Index || !l.isIntact(i) ||
		!c.dataDir.Fits(g.header.Segment) || g.header.ReplacesNext != 0 && (c.fetched && !c.maySplice(g) || g.lastIndex >= l.keepLimit()) {
		return nil
	}
	return g
}

// keepIntact adds the segments that can continue the copy. The offset at which the last one must be cut
// is unknown until the next piece arrives.
func (c *Copy) keepIntact() {
	for g := c.keepable(); g != nil; g = c.keepable() {
		if limit := c.log.keepLimit(); g.lastIndex >= limit {
			c.cutAt = limit
			return
		}
		c.keep(g, g.end())
	}
}

func (c *Copy) keep(g *segment, end format.SealedPoint) {
	c.dataDir.Keep(g.header, end, end.Index < g.lastIndex)
	term, _ := exactTerm(&c.log.epochs, end.Index)
	c.noteTerm(term, end.Index)
	c.keptApplied.lower(c.log.compactionBounds(g).Applied)
	c.mixed, c.clean = true, max(c.clean, g.header.Clean.Next())
}

// SourceChanged records that the next pieces come from another replica.
func (c *Copy) SourceChanged() { c.mixed, c.earlierApplied = true, c.fetchedApplied }

// admit checks a piece against the rest of the copy. It empties a piece that doesn't fit, and Next then
// returns the index to request instead.
func (c *Copy) admit(p *transfer.Piece) {
	cutAt := c.cutAt
	if c.cutAt = 0; p.First.Index != 0 {
		c.copyReuse = copyReuse{keeps: c.keeps, copySplice: copySplice{splices: c.splices, numberFirst: c.numberFirst}}
		return
	}
	if !c.splices && (p.Compacted && c.mixed || c.dataDir.Next.Offset < c.clean) {
		c.restart(p)
		return
	}
	if cutAt == 0 {
		return
	}
	h, err := format.ParseFrameHeader(p.Frames)
	if g := c.keepable(); g != nil && err == nil && h.Index == cutAt && !p.Compacted && g.lastIndex >= cutAt {
		end, _ := c.log.scrubEnd(g)
		end.Index, end.NextOffset = cutAt-1, h.BaseOffset
		c.keep(g, end)
	} else {
		c.keeps, c.splices, *p = false, false, transfer.Piece{}
	}
}

// restart drops a piece, and makes the copy start over at the beginning of the source's log.
func (c *Copy) restart(p *transfer.Piece) {
	c.copyReuse, c.dataDir.Next, *p = copyReuse{keeps: c.keeps}, transfer.Point{}, transfer.Piece{}
}

// align ends a piece at the next boundary between local segments, so that the copy can keep the
// segment after it. It also verifies that a mixed copy has the same history as the source's state.
func (c *Copy) align(p *transfer.Piece) {
	if len(p.Frames) == 0 && p.State == nil {
		return
	}
	start := c.dataDir.Next
	if p.First.Index != 0 {
		start = p.First
	}
	boundary, next := c.nextBoundary(start.Index), start.Offset
	for at := 0; at < len(p.Frames); {
		h, err := format.ParseFrameHeader(p.Frames[at:])
		if err != nil {
			break // the writer reports it
		}
		if c.splices && p.Compacted && (at > 0 || p.Gap(start) == 0) && c.endBefore(&h, boundary) {
			p.Frames, p.State = p.Frames[:at+format.FrameHeaderBytes], nil
			h.Put(p.Frames[at:])
		}
		c.noteTerm(h.Term, h.Index)
		next = h.Next()
		if at += format.FrameHeaderBytes + int(h.Bytes); h.Index+1 == boundary.Index && at < len(p.Frames) {
			p.Frames, p.State = p.Frames[:at], nil
		}
	}
	if c.splices && !c.splice(p, start, next) {
		c.err = cmp.Or(c.err, c.checkRoomForCompacted())
		c.restart(p)
		return
	}
	c.fetched, c.compacted = true, p.Compacted
	if p.State != nil && c.mixed && slices.ContainsFunc(c.termEnds, func(e termEnd) bool {
		term, exact := exactTerm(&p.State.Epochs, e.index)
		return exact && e.term != 0 && term != e.term
	}) {
		c.keeps = false
		c.restart(p)
	}
}

// nextBoundary returns the base of the first local segment after an index that the copy may keep, or
// zero. It makes the writer number its segments so that this one can follow them.
func (c *Copy) nextBoundary(after core.Index) transfer.Point {
	c.dataDir.Before = 0
	if !c.keeps {
		return transfer.Point{}
	}
	c.log.postponeCompaction(c.store.mono + repairCompactionDelay)
	for _, g := range c.log.segments {
		if h := &g.header; h.BaseIndex > after && h.BaseIndex < c.log.keepLimit() && (h.ReplacesNext == 0 || c.splices) {
			c.dataDir.Before = h.Segment
			return transfer.Point{Index: h.BaseIndex, Offset: h.BaseOffset}
		}
	}
	return transfer.Point{}
}

func (c *Copy) noteTerm(term core.Term, index core.Index) {
	if n := len(c.termEnds); n > 0 && c.termEnds[n-1].term == term {
		c.termEnds = c.termEnds[:n-1]
	}
	c.termEnds = append(c.termEnds, termEnd{term, index})
}

// exactTerm returns the term of an entry, or 0 and false if the table no longer has it.
func exactTerm(t *format.EpochTable, index core.Index) (core.Term, bool) {
	for i, start := range slices.Backward(t.Starts) {
		if start.Index <= index && (i > 0 || len(t.Starts) < format.EpochTableMax) {
			return start.Term, true
		}
	}
	return 0, false
}

// checkKept verifies that the log still has the segments that the copy has kept. It drops the oldest
// ones from the copy if retention or offloading has removed them.
func (c *Copy) checkKept() error {
	l, d := c.log, &c.dataDir
	for len(l.segments) > 0 && d.Segments[0].Kept && d.Segments[0].End.Index < l.segments[0].header.BaseIndex {
		if l.start > c.piece.State.LogStart && d.Segments[0].End.NextOffset > c.piece.State.LogStart {
			return errKeptChanged // the log was trimmed after the source took its snapshot
		}
		d.Segments = d.Segments[1:]
	}
	i := 0
	for _, copied := range d.Segments {
		if !copied.Kept {
			continue
		}
		for i < len(l.segments) && l.segments[i].header != copied.Header {
			i++
		}
		if i == len(l.segments) || !l.isIntact(i) {
			return errKeptChanged
		}
	}
	return nil
}
