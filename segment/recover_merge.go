package segment

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file decides which of the frames found belong to the log, and distinguishes corruption from
// a torn tail.

// merge selects the log's frames in order, starting after the last frame that the state file
// covers. It accepts contiguous frames, lists the missing durable ones, and discards the rest.
func (r *recovery) merge() (err error) {
	r.orderFrames()
	if err := r.checkRanges(); err != nil {
		return err
	}
	if r.expected, r.next, err = r.acceptFrames(); err != nil {
		return err
	}
	return r.checkEndReadable(r.expected)
}

// endLog reports the missing durable frames as corrupt, and sets the log's end.
func (r *recovery) endLog() error {
	expected, next := r.expected, r.next
	truncates := r.log.replica != nil && !r.keepsLostEnd()
	if !truncates {
		expected, next = r.recordLostEnd(expected, next)
	}
	for _, d := range r.lost {
		d.proof = r.proof
		r.store.recordCorruption(r.log, d, msgCorruptLog)
	}
	if truncates {
		expected, next = r.truncateLostEnd(expected)
	}
	r.logTruncation(expected)
	r.log.index, r.log.end = expected-1, next
	return nil
}

// orderFrames merges the journal's frames with those of the segments. It omits frames that the
// state covers or that a later generation discarded, and the originals of compacted frames.
func (r *recovery) orderFrames() {
	base := r.log.index
	r.insertJournalFrames()
	live := r.frames[:0]
	for _, f := range r.frames {
		if f.segment == nil && r.compacted(f.Index) {
			continue
		}
		if f.Index > base && !r.journal.Discarded(f.Index, f.Generation) {
			live = append(live, f)
		} else if f.Index > base && f.segment != nil {
			r.hasTornTail[f.segment] = true
		}
	}
	r.frames = live
	if !slices.IsSortedFunc(r.frames, compareRecovered) {
		slices.SortStableFunc(r.frames, compareRecovered)
	}
}

// insertJournalFrames adds the journal's frames to the list. Both are usually in order, and then so is the result.
func (r *recovery) insertJournalFrames() {
	journal, i := r.journal.Frames, len(r.frames)-1
	r.frames = append(r.frames, make([]recoveredFrame, len(journal))...)
	for j, f := range slices.Backward(journal) {
		for ; i >= 0 && r.frames[i].Index > f.Index; i-- {
			r.frames[i+j+1] = r.frames[i]
		}
		r.frames[i+j+1] = recoveredFrame{Frame: f}
	}
}

// compacted reports whether an index is in a segment that compaction has written.
func (r *recovery) compacted(index core.Index) bool {
	all := r.log.segments
	n := sort.Search(len(all), func(i int) bool { return all[i].header.BaseIndex > index })
	return n > 0 && index < all[n-1].header.ReplacesNext
}

// acceptFrames accepts one frame per index, up to the first gap above the durable point. It returns
// the next index and offset.
func (r *recovery) acceptFrames() (expected core.Index, next core.Offset, err error) {
	l := r.log
	expected, next = l.index+1, l.end
	if r.state == nil && len(l.segments) > 0 {
		next = l.segments[0].header.BaseOffset
	}
	last := core.Index(0)
	r.accepted = r.frames[:0] // it never overtakes i, so the previous and the last frame stay as they are
	for i := range r.frames {
		f := &r.frames[i]
		if f.Index == last {
			if f.segment != nil && f.Generation < r.frames[i-1].Generation && l.replica != nil {
				r.hasTornTail[f.segment] = true // truncated, but the journal no longer records that
			}
			continue // a duplicate or older generation of an index that is already decided
		}
		last = f.Index
		// A gap from compaction has lost no record, and checkLostState has handled its lost state.
		if f.Index > expected && !f.followsCompacted(expected) {
			if l.replica != nil && expected == 1 && len(l.segments) == 0 {
				break // the directory is gone, and the journal alone would give a wrong state
			}
			// If the journal is corrupt, a gap before an fsynced frame is treated as lost data.
			if expected > r.durable && !(r.store.replay.Corruptions > 0 && f.Synced) {
				break
			}
			r.recordLost(expected, f.Index, next, f.Base)
			expected, next = f.Index, max(next, f.Base)
		}
		if f.Bad {
			if f.Index > r.durable && !f.Synced {
				break
			}
			r.recordLost(expected, f.Index+1, next, f.Next())
			expected, next = f.Index+1, max(next, f.Next())
			continue
		}
		if f.Base != next {
			return 0, 0, fmt.Errorf("%w: log entry %d begins at offset %d, but the previous entry ends at offset %d",
				ErrFramesInconsistent, f.Index, f.Base, next)
		}
		f.alsoInJournal = f.segment != nil && r.journaled(i)
		r.accepted = append(r.accepted, *f)
		expected, next = f.Index+1, f.Next()
	}
	return expected, next, nil
}

// journaled reports whether the journal has a copy of frame i. Copies are sorted after it.
func (r *recovery) journaled(i int) bool {
	for j := i + 1; j < len(r.frames) && r.frames[j].Index == r.frames[i].Index; j++ {
		if r.frames[j].segment == nil {
			return true
		}
	}
	return false
}

// checkEndReadable rejects a log whose end could not be read. Unreadable data looks like data that
// was never written, and would otherwise be truncated.
func (r *recovery) checkEndReadable(expected core.Index) error {
	if n := len(r.frames); r.unreadableErr != nil && (expected < r.unreadableTo ||
		n > 0 && r.frames[n-1].Index >= expected && expected > r.durable) {
		return fmt.Errorf("the end of the log may hold acknowledged messages and cannot be read; the broker keeps trying, but if the error persists, copy the data directory to a healthy disk: %w",
			r.unreadableErr)
	}
	return nil
}

// recordLostEnd reports durable frames that are missing from the end of the log as corrupt.
func (r *recovery) recordLostEnd(expected core.Index, next core.Offset) (core.Index, core.Offset) {
	if expected <= r.durable {
		offset := next
		if r.durableNextIndex >= expected {
			offset = max(next, r.durableNext)
		}
		r.recordLost(expected, r.durable+1, next, offset)
		expected, next = r.durable+1, offset
	}
	return expected, next
}

// logTruncation counts and logs the truncation of a tail that was never durable.
func (r *recovery) logTruncation(expected core.Index) {
	n := len(r.frames)
	if n > 0 && r.frames[n-1].Index >= expected || len(r.hasTornTail) > 0 && !r.store.replay.Clean {
		r.store.stats.TailsTruncated++
		r.store.log.Info("discarded an incomplete write at the end of a partition", "log", r.log.id.String(), "index",
			expected)
	}
}

// compareRecovered orders frames by index, with the preferred copy first.
func compareRecovered(a, b recoveredFrame) int {
	switch {
	case a.Index != b.Index:
		return cmp.Compare(a.Index, b.Index)
	case a.Generation != b.Generation:
		return cmp.Compare(b.Generation, a.Generation)
	case a.Bad != b.Bad:
		return firstIf(!a.Bad)
	case a.segment != nil && b.segment != nil:
		// Prefer the later segment. It was created because the earlier one failed, and the earlier
		// one's data after its durable point may be only in a cache.
		return cmp.Compare(b.segment.header.Segment, a.segment.header.Segment)
	case (a.segment != nil) != (b.segment != nil):
		return firstIf(a.segment != nil)
	}
	return 0
}

func firstIf(a bool) int {
	if a {
		return -1
	}
	return 1
}

// checkRanges rejects indexes and offsets that no log can reach. Their checksums are valid, so some
// program wrote them, but arithmetic on them would overflow.
func (r *recovery) checkRanges() error {
	for i := range r.frames {
		if f := &r.frames[i]; f.Index > indexMax || f.Base < 0 || f.Base > offsetMax {
			return fmt.Errorf("%w: log entry %d at offset %d is out of range", ErrFramesInconsistent, f.Index, f.Base)
		}
	}
	l := r.log
	if r.durable > indexMax || l.index > indexMax || r.durableNext < 0 ||
		r.durableNext > offsetMax || l.end < 0 || l.end > offsetMax {
		return fmt.Errorf("%w: the last durable entry (index %d, offset %d) or the saved state (index %d, offset %d) is out of range",
			ErrFramesInconsistent, r.durable, r.durableNext, l.index, l.end)
	}
	return nil
}

// recordLost lists durable frames that are missing.
func (r *recovery) recordLost(first, next core.Index, start, end core.Offset) {
	d := CorruptRange{Start: start, Next: end, IndexFirst: first, IndexNext: next,
		Cause: format.ErrFramePayload}
	for i := range r.holes {
		if h := &r.holes[i]; h.IndexFirst < next && h.IndexNext >= first {
			d.Cause = h.Cause
		}
	}
	r.lost = append(r.lost, d)
}

// replayAccepted replays the frames to the owner and builds the indexes on the way.
func (r *recovery) replayAccepted() error {
	s, l := r.store, r.log
	source := &s.replay.source
	defer source.Segments.Close() // the segment is about to be truncated or written
	commit, expected := r.knownCommit(), core.Index(1)
	if r.state != nil {
		expected = r.state.Index + 1
	}
	for i := range r.accepted {
		f := &r.accepted[i]
		if !f.parsed {
			h, raw, err := source.Frame(&f.Frame, f.path())
			if err != nil {
				return err
			}
			if err := f.parse(&h, raw[format.FrameHeaderBytes:]); err != nil {
				return fmt.Errorf("index %d: %w", h.Index, err)
			}
			s.replay.excerpt = l.owner.Excerpt(s.replay.excerpt[:0], &h,
				raw[format.FrameHeaderBytes:])
			f.excerpt = s.replay.excerpt
		}
		h := format.FrameHeader{
			Kind: f.Kind, Partition: l.id.Partition, Index: f.Index, Term: f.Term,
			Generation: f.Generation,
			BaseOffset: f.Base, Span: f.Span, Bytes: f.Bytes, Flags: f.Flags, AppendTime: f.appendTime,
		}
		compacted := f.followsCompacted(expected)
		h.AfterGap, expected = f.Index > expected, f.Index+1
		h.AfterLoss = h.AfterGap && !compacted
		l.epochs.Add(h.Term, h.Index, h.BaseOffset)
		l.term = max(l.term, h.Term)
		l.generation = max(l.generation, h.Generation)
		if g := f.segment; g != nil {
			if g.index == nil {
				g.index = format.NewIndex(g.header.BaseOffset, g.header.BaseIndex)
				g.indexFrom = format.FileHeaderBytes
				if r.state != nil && r.state.Segment == g.header.Segment {
					g.indexFrom, g.index.LastIndex = r.state.Position, r.state.Index
				}
			}
			if !compacted {
				g.index.NoteGap(&h)
			}
			if h.Kind == format.FrameMarker {
				g.index.Markers.Add(&h, f.marker)
			}
			g.index.Add(&h, f.Position, f.maxTimestamp)
			if h.Index == g.header.BaseIndex {
				g.appendFirst = h.AppendTime
			}
			g.appendLast = h.AppendTime
			g.lastIndex, g.next = h.Index, h.Next()
		}
		r.replay(&h, f, h.Index <= commit)
		f.excerpt, f.marker = nil, nil
		l.states.bytes += format.FrameHeaderBytes + int64(h.Bytes)
	}
	if l.options.OnlyReplica {
		l.setApplied(l.index, l.end) // a corrupt end has no frame that would advance it
	}
	r.excerpts = nil
	s.stats.RecoveredFrames += uint64(len(r.accepted))
	s.stats.RecoveredBytes += uint64(l.states.bytes)
	return nil
}
