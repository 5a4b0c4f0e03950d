package segment

import (
	"errors"
	"io"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file determines where the segments of a recovered log end.

// segmentEnds records where the accepted frames of each segment end.
type segmentEnds struct {
	position map[*segment]int64
	newest   map[*segment]core.Index
	last     core.Index // the highest index in any segment
	hole     int        // position in recovery.accepted, or -1; see findHole
}

// endSegments sets the end of each segment. After the last segment's end, it leaves no bytes that a
// later recovery could mistake for a frame. The exception is corruption in data that was known to
// be durable, which is reported and never truncated.
func (r *recovery) endSegments() error {
	e := r.findEnds()
	if e.hole >= 0 {
		r.endBeforeHole(e)
	}
	if err := r.removePastEnd(); err != nil {
		return err
	}
	if r.log.active() == nil {
		return nil
	}
	for _, g := range r.log.segments {
		g.unmeasured = g != r.log.active()
	}
	if err := r.endActive(e); err != nil {
		return err
	}
	return r.sealSegments(e)
}

// findEnds computes the segment ends from the state and the accepted frames.
func (r *recovery) findEnds() *segmentEnds {
	l := r.log
	e := &segmentEnds{position: make(map[*segment]int64), newest: make(map[*segment]core.Index)}
	if r.state != nil {
		g := l.segmentByNumber(r.state.Segment)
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

// endBeforeHole ends the last segment before the first frame that is missing from it (see
// findHole). loadTail rewrites the frames from there on.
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

// removePastEnd removes segments that start after the end of the log. They were created for
// frames that were lost.
func (r *recovery) removePastEnd() error {
	l := r.log
	for n := len(l.segments); n > 0 && l.segments[n-1].header.BaseIndex > l.index+1; n-- {
		g := l.segments[n-1]
		r.store.log.Info("removing a segment that is past the end of its log", "file", g.path)
		if err := r.store.removals.removeSegmentNow(g); err != nil {
			return err
		}
		l.segments = l.segments[:n-1]
		if g = l.active(); g != nil { // it becomes the active segment again
			if err := format.RemoveIfExists(r.store.ports.FS,
				g.stem()+format.IndexExtension); err != nil {
				return err
			}
		}
	}
	return nil
}

// endActive sets the position at which writing to the last segment resumes, or schedules a roll.
func (r *recovery) endActive(e *segmentEnds) error {
	l := r.log
	g := l.active()
	end, ok := e.position[g]
	if !ok {
		end = format.FileHeaderBytes
		g.lastIndex, g.next = g.header.BaseIndex-1, g.header.BaseOffset
	} else if r.state != nil && e.newest[g] == r.state.Index {
		// The end may still be set to the start of a segment that was just removed.
		g.lastIndex, g.next = r.state.Index, r.state.NextOffset
	}
	switch {
	case e.hole >= 0:
		g.position = end
		r.store.indexes.drop(g)
	case r.corruptAfter(max(g.lastIndex, e.last)):
		l.writing.rollWanted = true
		g.unmeasured = true
		if g.empty() {
			g.position = format.FileHeaderBytes + core.DiskAlignment
		}
	default:
		if err := r.truncateActive(g, end); err != nil {
			return err
		}
		g.position = end
	}
	return nil
}

// corruptAfter reports whether a corrupt range starts after an index.
func (r *recovery) corruptAfter(last core.Index) bool {
	return slices.ContainsFunc(r.log.corruptRanges, func(d CorruptRange) bool {
		return d.IndexFirst > last
	})
}

// truncateActive truncates the active segment after its last frame.
func (r *recovery) truncateActive(g *segment, end int64) error {
	if !r.hasTornTail[g] && r.store.replay.Clean {
		return nil
	}
	// Zeros after the end are preallocated space, and truncating them would cost an fsync.
	if r.hasTornTail[g] || r.scanned[g] > end {
		if err := r.truncate(g, end); err != nil {
			return err
		}
	}
	// Readers must not run into the remains of a discarded frame in the last block. That block has
	// durable bytes and cannot be rewritten, so the segment ends here.
	torn, err := r.hasTrailingGarbage(g)
	r.log.writing.rollWanted = torn
	return err
}

// sealSegments schedules an fsync of the accepted frames. Frames that neither a checkpoint nor a
// state file records as fsynced in their segment may still be only in a cache. They count as
// durable only after this fsync.
func (r *recovery) sealSegments(e *segmentEnds) error {
	l := r.log
	known := r.journal.Checkpoint.Sealed.Index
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

// findHole looks for a hole in the last segment: an accepted frame that is only in the journal,
// although the segment has later frames. It returns the first such frame's position in r.accepted,
// or -1. Holes occur because a power loss may keep a later unsynced write and lose an earlier one.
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

// hasTrailingGarbage reports whether nonzero bytes follow the segment's last frame in its block.
func (r *recovery) hasTrailingGarbage(g *segment) (bool, error) {
	end := int64(0)
	for i := range r.accepted {
		if f := &r.accepted[i]; f.segment == g {
			if f.beforeZeros {
				return false, nil
			}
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

// truncate cuts a segment file after its last frame. The change is durable after the next fsync.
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

// syncAccepted rewrites a segment's possibly unsynced frames and schedules an fsync.
func (r *recovery) syncAccepted(g *segment) error {
	f, err := r.store.ports.FS.Open(g.path)
	if err != nil {
		return err
	}
	defer f.Close()
	var run []recoveredFrame // adjacent frames, to be rewritten together
	for i := range r.accepted {
		a := &r.accepted[i]
		if r.store.replay.Clean || a.segment != g || !a.alsoInJournal && a.Index <= r.durable {
			continue
		}
		if n := len(run); n > 0 && (a.Position > run[n-1].end()+format.FrameHeaderBytes || a.Position < run[n-1].Position ||
			a.end()-run[0].Position > rewriteRangeBytes) {
			if err := rewriteFrames(f, run); err != nil {
				return err
			}
			run = run[:0]
		}
		run = append(run, *a)
	}
	r.unsynced[g.path] = true
	return rewriteFrames(f, run)
}

// syncHeader rewrites the header of a segment with no accepted frames and schedules an fsync. The
// process may have crashed before the header's fsync. Later fsyncs would not cover it, so a power
// loss could keep the new frames and lose the header.
func (r *recovery) syncHeader(g *segment) error {
	f, err := r.store.ports.FS.Open(g.path)
	if err != nil {
		return err
	}
	defer f.Close()
	r.unsynced[g.path] = true
	return rewriteHeader(f, g)
}

// requestFirstState schedules a state file write if the log has lost its files and its first
// entries. The log's next segment will not begin at index 1, so no later startup can open the log
// without a state file.
func (r *recovery) requestFirstState() error {
	l := r.log
	if len(l.segments) == 0 && l.index > 0 && (len(r.accepted) == 0 || r.accepted[0].Index > 1) {
		l.states.bytes = max(l.states.bytes, r.store.options.StateBytes)
	}
	return nil
}
