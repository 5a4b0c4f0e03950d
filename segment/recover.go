package segment

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// recoveredFrame is a frame that recovery found, with its location.
type recoveredFrame struct {
	replay.Frame
	segment       *segment // nil: in the journal file
	alsoInJournal bool     // also in the journal, so the segment's copy may never have been fsynced
	beforeZeros   bool     // the scan found nothing but zeros after it in its segment
	// compactedFrom is the first index of the gap that compaction may have left before the frame, or
	// 0. It is also 0 if corrupt bytes precede the frame, because they may have held entries.
	compactedFrom core.Index

	// parsed is set if the scan kept the fields below, so the frame need not be read again.
	parsed       bool
	maxTimestamp int64       // greatest record timestamp
	appendTime   int64       // wall clock
	logStart     core.Offset // the log start that the frame sets, or 0
	startKind    format.ControlKind
	excerpt      []byte // the part that the owner needs
	marker       []byte // the payload, if the frame is a transaction marker
}

// path returns the file of the segment that holds the frame; "" when the journal does.
func (f *recoveredFrame) path() string {
	if f.segment == nil {
		return ""
	}
	return f.segment.path
}

// followsCompacted reports whether compaction removed the entries between an index and the frame.
func (f *recoveredFrame) followsCompacted(index core.Index) bool {
	return f.compactedFrom != 0 && f.compactedFrom <= index && index < f.Index
}

// end returns the file position of the next write after the frame.
func (f *recoveredFrame) end() int64 {
	return format.AlignUp(f.Position + format.FrameHeaderBytes + int64(f.Bytes))
}

const (
	// indexMax and offsetMax are far above any real value, and far below integer overflow.
	indexMax  core.Index  = 1 << 62
	offsetMax core.Offset = 1 << 62
)

// recovery restores one log from the data that is durable on disk.
//
// The durable point D is the highest index that write marks, checkpoints or the state file record
// as durable. A missing frame counts as corruption if its index is at or below D, or if it was in
// an fsynced journal group.
//
// Above D, the log ends at the first gap, even if a later frame is in an fsynced journal group.
// That does not prove that the missing frame was durable: it may have been written directly to the
// segment, and that write may still have been in flight.
type recovery struct {
	store   *Store
	log     *Log
	journal *replay.Partition    // the log's journal data; never nil
	state   *format.State        // nil to replay from the first frame
	lone    *datadir.LoneSegment // set if listFiles did not read the directory

	loggedStart      core.Offset // the log start according to the state and the frames, without the checkpoint
	durable          core.Index
	durableNext      core.Offset     // the offset after the frame at durableNextIndex
	durableNextIndex core.Index      // the index that durableNext refers to
	generation       core.Generation // the highest generation in any mark
	unusable         []*format.State // states that point past the log's data
	dirMissing       bool            // the log's directory was removed, or not created yet
	lossAccepted     bool            // the log's directory has the file LostStateName
	hasStates        bool            // the log's directory has state files
	stateErr         error           // a disk error that kept a state file from being read

	blank      []*segment                   // the files that have no header and only zeros
	toScan     []*segment                   // from the state's segment on
	badSectors map[string]format.BadSectors // by path

	// These are the results of merge: the durable entries that are missing before the last accepted frame, and the
	// index and offset after that frame.
	lost     []CorruptRange
	expected core.Index
	next     core.Offset
	rereads  *logRereads
	proof    suspect.Loss // for all the missing entries

	frames        []recoveredFrame
	holes         []format.Hole
	hasTornTail   map[*segment]bool  // segments with bytes after their last frame
	scanned       map[*segment]int64 // end of each segment's last frame; zeros or a tail follow
	unreadableErr error              // the error for unreadable blocks in a segment
	// If unreadable blocks follow a segment's last frame, they may hold frames with an index below
	// unreadableTo.
	unreadableTo core.Index
	excerpts     []byte // backing storage for the frames' excerpts
	accepted     []recoveredFrame
	unsynced     map[string]bool // files whose contents may be only in the page cache

	budget         *scanBudget
	reserved       int   // frames in segments that the budget was charged for in advance
	err            error // result of scan
	headersWritten int   // corrupt segment headers that were rewritten
}

// excerptBytesMax limits the memory per log for excerpts, the parts of scanned frames that replay
// needs. Many logs are opened at once. Frames beyond the limit are read a second time.
const excerptBytesMax = 1 << 20

// findState loads the newest valid state file whose position still exists in the log's segments.
func (r *recovery) findState() error {
	l := r.log
	l.start = r.journal.Checkpoint.LogStart
	state, err := r.loadState()
	whole := len(l.segments) == 0 || l.segments[0].header.BaseIndex <= 1
	switch {
	case err != nil && !errors.Is(err, format.ErrStateUnusable):
		return err
	case state == nil && !whole && r.stateErr != nil:
		return fmt.Errorf("%w: %w", ErrStateMissing, r.stateErr)
	case state == nil && !whole:
		return ErrStateMissing
	case state == nil:
		return nil
	}
	r.state = state
	l.index, l.end = state.Index, state.NextOffset
	l.term, l.generation = state.Term, state.Generation
	l.start = max(l.start, state.LogStart)
	r.loggedStart, l.trimmed, l.knownTrim = state.LogStart, state.LogStart-state.Expired, state.KnownTrim
	l.epochs = state.Epochs.Clone()
	l.states.index = state.Index
	l.setApplied(state.Index, state.NextOffset)
	if g := l.segmentByNumber(state.Segment); g != nil {
		g.statePoint, g.stateVerified = state.Index, true
	}
	r.recordDurable(state.Index, state.NextOffset, state.Generation)
	return nil
}

// loadState returns nil without an error if the log has no state files.
func (r *recovery) loadState() (*format.State, error) {
	if !r.hasStates {
		return nil, nil
	}
	s, l := r.store, r.log
	want := s.newSegment(l, 0, 0, 0, 0).header
	// Compaction needs two verified state files, and an idle log writes none. The search has read them all anyway.
	var newest *format.State
	state, bad, err := format.LatestValidState(s.ports.FS, l.id.dir(), &want, func(st *format.State) bool {
		if newest != nil {
			return r.verifyOlderState(st)
		}
		if r.usable(st) {
			newest = st
		}
		return newest != nil && !l.options.Compact
	})
	if newest != nil {
		state, err = newest, nil
	}
	for _, c := range bad {
		if isFileError(c.Err) {
			r.stateErr = c.Err
			s.log.Warn("cannot read a state file; trying an older one and the log instead", "log",
				l.id.String(), "file", c.Name, "error", c.Err)
			continue
		}
		s.log.Warn("a state file is corrupt; using an older one and the log instead", "log",
			l.id.String(), "file", c.Name, "error", c.Err)
	}
	return state, err
}

// verifyOlderState records that recovery could also start from a state, and reports whether that is so.
func (r *recovery) verifyOlderState(st *format.State) bool {
	g := r.log.segmentByNumber(st.Segment)
	if g == nil || st.Position > g.position || r.journal.Discarded(st.Index, st.Generation) {
		return false
	}
	g.statePoint, g.stateVerified = st.Index, true
	return true
}

// restore passes the loaded state, or nil, to the owner's Restore.
func (r *recovery) restore() error {
	r.store.stats.Corruptions += uint64(r.headersWritten)
	if r.state == nil {
		return r.log.owner.Restore(nil)
	}
	err := r.log.owner.Restore(r.state.Owner)
	r.log.segmentByNumber(r.state.Segment).stateOffloadLimit = r.log.offloadLimit()
	return err
}

// usable reports whether recovery can start from a state. A state whose segment is missing or too
// short still proves that everything up to it was durable.
func (r *recovery) usable(st *format.State) bool {
	if r.journal.Discarded(st.Index, st.Generation) {
		return false
	}
	r.recordDurable(st.Index, st.NextOffset, st.Generation)
	g := r.log.segmentByNumber(st.Segment)
	if g == nil || st.Position > g.position {
		r.unusable = append(r.unusable, st)
		return false
	}
	return true
}

// recordDurable records evidence that, in the given generation, everything up to an index was
// durable. next is the offset after that index.
func (r *recovery) recordDurable(index core.Index, next core.Offset, generation core.Generation) {
	r.generation = max(r.generation, generation)
	stands := r.journal.ValidUpTo(index, generation)
	r.durable = max(r.durable, stands)
	if stands == index && index >= r.durableNextIndex {
		r.durableNextIndex, r.durableNext = index, next
	}
}

// scanSegments reads the frames that follow the position recorded in the state file.
func (r *recovery) scanSegments() error {
	l := r.log
	p := r.journal
	r.recordDurable(p.Checkpoint.Sealed.Index, p.Checkpoint.Sealed.NextOffset,
		p.Checkpoint.Generation)
	r.durable = max(r.durable, p.ValidUpTo(p.Checkpoint.Durable, p.Checkpoint.Generation))
	if m := p.Mark; m.Durable > 0 {
		r.recordDurable(m.Durable, m.Next, m.Generation)
	}
	r.reserved = r.expectedFrames()
	bytes := (r.reserved + len(p.Frames)) * logFrameCost
	if r.state != nil {
		bytes += len(r.state.Owner)
	}
	if !r.budget.take(bytes) {
		return errScanLater
	}
	r.frames = make([]recoveredFrame, 0, r.reserved+len(p.Frames))
	from := 0
	if r.state != nil {
		from = slices.Index(l.segments, l.segmentByNumber(r.state.Segment))
	}
	r.toScan = l.segments[from:]
	scanner := r.store.replay.scanners.get()
	defer r.store.replay.scanners.put(scanner)
	for i := from; i < len(l.segments); i++ {
		if err := r.scanSegment(scanner, i); err != nil {
			return err
		}
	}
	return nil
}

// scanStart returns where the scan of a segment begins, or zero for its first frame.
func (r *recovery) scanStart(g *segment) format.SealedPoint {
	if r.state != nil && r.state.Segment == g.header.Segment {
		return r.state.Sealed()
	}
	return format.SealedPoint{}
}

func (r *recovery) scanSegment(sc *format.Scanner, i int) error {
	l := r.log
	g := l.segments[i]
	end := core.Index(1<<63 - 1)
	if i+1 < len(l.segments) {
		end = l.segments[i+1].header.BaseIndex
	}
	f, size, err := format.OpenSized(r.store.ports.FS, g.path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := sc.Open(f, size, &g.header); err != nil {
		return fmt.Errorf("%s: %w", g.path, err)
	}
	if start := r.scanStart(g); start.Position > 0 {
		sc.Seek(start)
	}
	sc.Skip = r.badSectors[g.path] // replaying around intact entries would lose their acks and delayed messages
	from, holes := g.header.BaseIndex, 0
	lastKept := false // whether r.frames ends with the frame that was scanned last
	err = sc.Scan(func(h *format.FrameHeader, payload []byte) error {
		lastKept = false
		if h.Kind == format.FrameWriteMark {
			r.recordDurable(h.Index, h.BaseOffset, h.Generation)
			return nil
		}
		if !format.FrameIndexed(h.Kind) || h.Index >= end {
			return nil
		}
		if h.Partition != l.id.Partition {
			return fmt.Errorf("at byte %d: %w (ID %d)", sc.Position, format.ErrFrameForeign, h.Partition)
		}
		f := recoveredFrame{segment: g, Frame: replay.Frame{
			Index: h.Index, Generation: h.Generation, Term: h.Term, Base: h.BaseOffset,
			Span: h.Span, Bytes: h.Bytes, Flags: h.Flags,
			Kind: h.Kind, Position: sc.Position,
		}}
		if h.Index < g.header.ReplacesNext && len(sc.Holes) == holes {
			f.compactedFrom = from
		}
		from, holes = h.Index+1, len(sc.Holes)
		r.keepExcerpt(&f, h, payload)
		if !r.charge(&f) {
			return errScanLater
		}
		r.frames, lastKept = append(r.frames, f), true
		return nil
	})
	if err == errScanLater {
		return err
	} else if err != nil {
		return fmt.Errorf("%s: %w", g.path, err)
	}
	if err := sc.SkipError(); err != nil {
		r.unreadableErr = fmt.Errorf("%s: %w", g.path, err)
		if sc.Torn && errors.Is(sc.Tail.Cause, format.ErrUnreadable) {
			r.unreadableTo = end
		}
	}
	r.holes = append(r.holes, sc.Holes...)
	r.scanned[g] = sc.End
	if sc.Torn {
		r.holes = append(r.holes, sc.Tail)
		r.hasTornTail[g] = true
	} else if lastKept {
		r.frames[len(r.frames)-1].beforeZeros = true
	}
	return nil
}

// keepExcerpt keeps the needed parts of a scanned frame, up to excerptBytesMax per log. A malformed
// frame is read again if it turns out to belong to the log.
func (r *recovery) keepExcerpt(f *recoveredFrame, h *format.FrameHeader, payload []byte) {
	if len(r.excerpts) >= excerptBytesMax || f.parse(h, payload) != nil {
		return
	}
	start := len(r.excerpts)
	r.excerpts = r.log.owner.Excerpt(r.excerpts, h, payload)
	f.excerpt = r.excerpts[start:len(r.excerpts):len(r.excerpts)]
	f.parsed = true
}

// parse extracts the fields that recovery needs from a frame. A valid checksum does not guarantee
// that the payload is well formed.
func (f *recoveredFrame) parse(h *format.FrameHeader, payload []byte) error {
	f.maxTimestamp, f.appendTime, f.logStart = format.TimestampNone, h.AppendTime, 0
	switch h.Kind {
	case format.FrameData:
		return format.EachBatch(payload, func(_ int, b proto.Batch) error {
			if b.Count() > 0 {
				f.maxTimestamp = max(f.maxTimestamp, b.MaxTimestamp())
			}
			return nil
		})
	case format.FrameControl:
		if start, err := format.ParseLogStart(payload); err == nil {
			f.logStart, f.startKind = start, format.ControlKindOf(payload)
		}
	case format.FrameMarker:
		f.marker = slices.Clone(payload)
	}
	return nil
}
