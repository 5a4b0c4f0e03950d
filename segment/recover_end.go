package segment

import (
	"errors"
	"io"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Where the segments of a recovered log end.

// segmentEnds says where the accepted frames of each segment end.
type segmentEnds struct {
	position map[*segment]int64
	newest   map[*segment]core.Index
	last     core.Index // the newest that any segment holds
	hole     int        // see findHole
}

// endSegments settles where each segment ends. Behind the end of the last one
// nothing may be left that a later recovery could take for a frame; but what lies
// at or below the durable point is damage, and is never cut.
func (r *recovery) endSegments() error {
	e := r.findEnds()
	if e.hole >= 0 {
		r.endBeforeHole(e)
	}
	if err := r.removeBehindEnd(); err != nil {
		return err
	}
	if r.log.active() == nil {
		return nil
	}
	if err := r.endActive(e); err != nil {
		return err
	}
	return r.sealSegments(e)
}

// findEnds looks through the state and the accepted frames.
func (r *recovery) findEnds() *segmentEnds {
	l := r.log
	e := &segmentEnds{position: make(map[*segment]int64), newest: make(map[*segment]core.Index)}
	if r.state != nil {
		g := l.segmentNumbered(r.state.Segment)
		e.position[g], e.newest[g] = r.state.Position, r.state.Index
		if g == l.active() && g.lastIndex < r.state.Index {
			g.lastIndex, g.next = r.state.Index, r.state.NextOffset
		}
		e.last = r.state.Index
	}
	for i := range r.accepted {
		if f := &r.accepted[i]; f.segment != nil {
			e.position[f.segment], e.newest[f.segment] = f.end(), f.Index
			e.last = max(e.last, f.Index)
		}
	}
	e.hole = r.findHole()
	return e
}

// endBeforeHole ends the last segment before the frame that it lost; what follows is written anew
// by loadTail.
func (r *recovery) endBeforeHole(e *segmentEnds) {
	g := r.log.active()
	e.position[g], e.newest[g] = format.FileHeaderBytes, 0
	g.lastIndex, g.next = g.header.BaseIndex-1, g.header.BaseOffset
	if r.state != nil && r.state.Segment == g.header.Segment {
		e.position[g], e.newest[g] = r.state.Position, r.state.Index
		g.lastIndex, g.next = r.state.Index, r.state.NextOffset
	}
	for i := range r.accepted[:e.hole] {
		if f := &r.accepted[i]; f.segment == g {
			e.position[g], e.newest[g] = f.end(), f.Index
			g.lastIndex, g.next = f.Index, f.Next()
		}
	}
}

// removeBehindEnd removes segments that begin behind the end of the log: they were begun for frames
// that are gone.
func (r *recovery) removeBehindEnd() error {
	l := r.log
	for n := len(l.segments); n > 0 && l.segments[n-1].header.BaseIndex > l.index+1; n-- {
		g := l.segments[n-1]
		r.store.log.Info("removing a segment that is past the end of its log", "file", g.path)
		if err := r.store.removals.segmentNow(g); err != nil {
			return err
		}
		l.segments = l.segments[:n-1]
		if g = l.active(); g != nil { // it is written to again
			if err := format.RemoveIfThere(r.store.ports.FS,
				g.stem()+format.IndexExtension); err != nil {
				return err
			}
		}
	}
	return nil
}

// endActive settles from where on the last segment is written to, or that it is not any more.
func (r *recovery) endActive(e *segmentEnds) error {
	l := r.log
	g := l.active()
	end, ok := e.position[g]
	if !ok {
		end = format.FileHeaderBytes
		g.lastIndex, g.next = g.header.BaseIndex-1, g.header.BaseOffset
	} else if r.state != nil && e.newest[g] == r.state.Index {
		// not where a segment began that has just been removed
		g.lastIndex, g.next = r.state.Index, r.state.NextOffset
	}
	switch {
	case e.hole >= 0:
		g.position = end
		r.store.indexes.drop(g)
	case r.damagedBehind(max(g.lastIndex, e.last)):
		l.writing.rollWanted = true
		if g.empty() {
			g.position = format.FileHeaderBytes + core.DiskAlignment
		}
	default:
		if err := r.cutActive(g, end); err != nil {
			return err
		}
		g.position = end
	}
	return nil
}

// damagedBehind says whether damage begins behind an index.
func (r *recovery) damagedBehind(last core.Index) bool {
	return slices.ContainsFunc(r.log.damaged, func(d DamageRange) bool {
		return d.IndexFirst > last
	})
}

// cutActive takes away what stands behind the last frame of the segment that is written to.
func (r *recovery) cutActive(g *segment, end int64) error {
	if !r.tail[g] && r.store.replay.Clean {
		return nil
	}
	// Zeros behind the end are room that the segment has: cutting them off would cost a sync.
	if r.tail[g] || r.scanned[g] > end {
		if err := r.truncate(g, end); err != nil {
			return err
		}
	}
	// What is left of a cut frame in the last block must not be met by those who walk the frames,
	// and the block holds durable bytes that are not written again: the segment ends here.
	torn, err := r.remnant(g)
	r.log.writing.rollWanted = torn
	return err
}

// sealSegments has made durable what was accepted. It may still lie in a cache of the disk, unless
// it was known to be sealed: it counts as sealed, and as durable, only when it has been synced now.
func (r *recovery) sealSegments(e *segmentEnds) error {
	l := r.log
	known := r.found.Checkpoint.Sealed.Index
	if r.state != nil {
		known = max(known, r.state.Index)
	}
	for _, g := range l.segments {
		if e.newest[g] > known {
			if err := r.syncAccepted(g); err != nil {
				return err
			}
		} else if e.newest[g] == 0 && g == l.active() && !r.store.replay.Clean {
			if err := r.syncHeader(g); err != nil {
				return err
			}
		}
		if e.newest[g] != 0 {
			l.sealed = g.end()
		}
	}
	if n := len(l.segments); l.sealed.Segment == 0 && n > 1 {
		l.sealed = l.segments[n-2].end()
	}
	return nil
}

// findHole looks for the first frame that the last segment lost and the journal
// still has, with later frames in the segment: writes that were never synced
// survive a power cut in any order. -1: there is none.
func (r *recovery) findHole() int {
	g := r.log.active()
	if g == nil {
		return -1
	}
	hole := -1
	for i := range r.accepted {
		switch f := &r.accepted[i]; {
		case f.segment == nil && hole < 0 && f.Index >= g.header.BaseIndex:
			hole = i
		case f.segment == g && hole >= 0:
			return hole
		}
	}
	return -1
}

// remnant says whether something stands between the segment's last frame and the
// end of its block.
func (r *recovery) remnant(g *segment) (bool, error) {
	end := int64(0)
	for i := range r.accepted {
		if f := &r.accepted[i]; f.segment == g {
			end = max(end, f.Position+format.FrameHeaderBytes+int64(f.Bytes))
		}
	}
	if end%core.DiskAlignment == 0 {
		return false, nil
	}
	f, err := r.store.ports.FS.OpenRead(g.path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	b := make([]byte, format.AlignUp(end)-end)
	n, err := f.ReadAt(b, end)
	if n < len(b) && err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return !format.AllZero(b[:n]), nil
}

// truncate cuts a segment's file behind its last frame; it is durable once the file is synced.
func (r *recovery) truncate(g *segment, end int64) error {
	f, err := r.store.ports.FS.Open(g.path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size <= end {
		g.allocated = format.AlignUp(size)
		return err
	}
	if err := f.Truncate(end); err != nil {
		return err
	}
	g.allocated = end
	r.unsynced[g.path] = true
	return nil
}

// syncAccepted has the frames made durable that were accepted from a segment.
func (r *recovery) syncAccepted(g *segment) error {
	f, err := r.store.ports.FS.Open(g.path)
	if err != nil {
		return err
	}
	defer f.Close()
	from, to := int64(0), int64(0)
	for i := range r.accepted {
		a := &r.accepted[i]
		if r.store.replay.Clean || a.segment != g || !a.copied && a.Index <= r.durable {
			continue
		}
		if a.Position > format.AlignUp(to) {
			if err := writeAgain(f, from, to); err != nil {
				return err
			}
			from = a.Position
		}
		to = a.Position + format.FrameHeaderBytes + int64(a.Bytes)
	}
	r.unsynced[g.path] = true
	return writeAgain(f, from, to)
}

// syncHeader has the header of a segment made durable from which no frame was accepted: the process
// may have ended between its write and its sync. What goes into the file from now on is not synced
// with it, and a later power cut may keep that and drop the header.
func (r *recovery) syncHeader(g *segment) error {
	f, err := r.store.ports.FS.Open(g.path)
	if err != nil {
		return err
	}
	defer f.Close()
	r.unsynced[g.path] = true
	return writeAgain(f, 0, format.FileHeaderBytes)
}
