package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// recoveredFrame is a frame that recovery found, with its location.
type recoveredFrame struct {
	replay.Frame
	segment       *segment // nil: in the journal file
	alsoInJournal bool     // also in the journal, so the segment's copy may never have been fsynced
	// compactedFrom is the first index of the gap that compaction may have left before the frame, or
	// 0. It is also 0 if corrupt bytes precede the frame, because they may have held entries.
	compactedFrom core.Index

	// parsed is set if the scan kept the fields below, so the frame need not be read again.
	parsed       bool
	maxTimestamp int64       // greatest record timestamp
	appendTime   int64       // wall clock
	logStart     core.Offset // the log start that the frame sets, or 0
	excerpt      []byte      // the part that the owner needs
	marker       []byte      // the payload, if the frame is a transaction marker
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
	journal *replay.Partition // the log's journal data; never nil
	state   *format.State     // nil to replay from the first frame

	durable          core.Index
	durableNext      core.Offset     // the offset after the frame at durableNextIndex
	durableNextIndex core.Index      // the index that durableNext refers to
	generation       core.Generation // the highest generation in any mark
	unusable         []*format.State // states that point past the log's data
	dirMissing       bool            // the log's directory was removed, or not created yet
	lossAccepted     bool            // the log's directory has the file LostStateName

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
	err            error // result of scan
	headersWritten int   // corrupt segment headers that were rewritten
}

// excerptBytesMax limits the memory per log for excerpts, the parts of scanned frames that replay
// needs. Many logs are opened at once. Frames beyond the limit are read a second time.
const excerptBytesMax = 1 << 20

// listSegments finds and sorts the log's segments, and removes unfinished files. It fails if a
// segment belongs to another log or overlaps the next one.
func (r *recovery) listSegments() error {
	s, l := r.store, r.log
	dir := l.id.dir()
	entries, err := s.ports.FS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		entries, r.dirMissing = nil, true
	} else if err != nil {
		return err
	}
	l.nextSegment = r.journal.Checkpoint.Sealed.Segment + 1
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if format.IsUnfinished(e.Name) {
			if err := s.ports.FS.Remove(name); err != nil {
				return err
			}
			continue
		}
		r.lossAccepted = r.lossAccepted || e.Name == LostStateName
		base, number, extension, ok := format.ParseSegmentName(e.Name)
		if !ok || extension != format.LogExtension {
			continue
		}
		l.nextSegment = max(l.nextSegment, number+1)
		g := s.newSegment(l, number, base, 0, 0)
		keep, err := r.readHeader(g, e.Size)
		if err != nil {
			return err
		}
		if keep {
			g.lastIndex, g.next = g.header.BaseIndex-1, g.header.BaseOffset
			l.segments = append(l.segments, g)
		}
	}
	if !s.replay.Clean && len(l.segments) > 0 {
		// The process may have crashed between renaming a segment file and fsyncing the directory.
		// A power loss could then undo the rename. Any data fsynced to that file from now on would
		// be lost too, because the store frees its other copies once the data is in a segment.
		if err := s.ports.FS.SyncDir(dir); err != nil {
			return err
		}
	}
	if err := r.dropSuperseded(); err != nil {
		return err
	}
	// Sort by index first: a compacted segment has a higher number than the segments after it.
	sort.Slice(l.segments, func(i, j int) bool {
		a, b := &l.segments[i].header, &l.segments[j].header
		if a.BaseIndex != b.BaseIndex {
			return a.BaseIndex < b.BaseIndex
		}
		return a.Segment < b.Segment
	})
	for i := 1; i < len(l.segments); i++ {
		if format.SegmentsOverlap(&l.segments[i-1].header, &l.segments[i].header) {
			return fmt.Errorf("%w: %s and %s overlap", format.ErrFileForeign, l.segments[i-1].path,
				l.segments[i].path)
		}
	}
	for i, g := range l.segments[:max(0, len(l.segments)-1)] {
		after := &l.segments[i+1].header
		g.lastIndex, g.next = after.BaseIndex-1, after.BaseOffset
	}
	return nil
}

// dropSuperseded removes segments that a compacted one replaced. They remain after a crash between
// the swap and their removal.
func (r *recovery) dropSuperseded() error {
	l := r.log
	headers := make([]format.FileHeader, len(l.segments))
	for i, g := range l.segments {
		headers[i] = g.header
	}
	var kept []*segment
	for i, out := range format.SupersededSegments(headers) {
		if !out {
			kept = append(kept, l.segments[i])
			continue
		}
		if err := r.store.removals.removeSegmentNow(l.segments[i]); err != nil {
			return err
		}
	}
	l.segments = kept
	return nil
}

// readHeader validates a segment's header. A partly created file has no data and is removed. A
// header that was corrupted later is rebuilt from a copy or from the first write mark.
func (r *recovery) readHeader(g *segment, size int64) (keep bool, err error) {
	s := r.store
	f, err := s.ports.FS.Open(g.path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	b := make([]byte, format.FileHeaderBytes+core.DiskAlignment)
	n, readErr := f.ReadAt(b, 0)
	b = b[:n]
	want := g.header
	h, err := format.ParseFileHeader(b)
	g.position, g.allocated = max(format.AlignUp(size), format.FileHeaderBytes),
		format.AlignUp(size)
	if err == nil {
		if h.Kind != format.FileSegment {
			return false, fmt.Errorf("%w: %s is not a segment (its file kind is %d)", format.ErrFileForeign, g.path, h.Kind)
		}
		if err := format.CheckOwner(&h, &want); err != nil {
			return false, fmt.Errorf("%s: %w", g.path, err)
		}
		if h.BaseOffset != want.BaseOffset {
			return false, fmt.Errorf("%w: the name of %s does not match the base offset in its header (%d)",
				format.ErrFileForeign, g.path, h.BaseOffset)
		}
		if h.BaseIndex == 0 {
			return false, fmt.Errorf("%w: the header of %s has base index 0, but indexes begin at 1",
				format.ErrFileForeign, g.path)
		}
		g.header = h
		return true, nil
	}
	if readErr != nil && n < int(min(size, int64(cap(b)))) {
		// This is a read error, so a later startup may find the header intact.
		return false, fmt.Errorf("%s: %w", g.path, readErr)
	}
	if len(b) < format.FileHeaderBytes+2*format.FrameHeaderBytes ||
		format.AllZero(b[format.FileHeaderBytes:format.FileHeaderBytes+2*format.FrameHeaderBytes]) {
		if !zerosAfterHeader(f, size) {
			return false, fmt.Errorf("cannot recover segment %s: its header and first write are both corrupt, so the offsets of the remaining data are unknown: %w",
				g.path, err)
		}
		s.log.Info("removing a segment that was only partly created", "file", g.path)
		if err := s.ports.FS.Remove(g.path); err != nil {
			return false, err
		}
		return false, s.ports.FS.SyncDir(path.Dir(g.path))
	}
	if h, ok := r.copiedHeader(g); ok {
		g.header = h
	} else {
		mark, markErr := format.ParseFrameHeader(b[format.FileHeaderBytes:])
		first, firstErr := format.ParseFrameHeader(b[format.FileHeaderBytes+format.FrameHeaderBytes:])
		if markErr != nil || firstErr != nil || mark.Kind != format.FrameWriteMark ||
			mark.Partition != g.log.id.Partition || !format.FrameIndexed(first.Kind) {
			return false, fmt.Errorf("%s: %w", g.path, err)
		}
		g.header.Salt = uint64(mark.AppendTime) ^ uint64(format.MarkSeal(0, format.FileHeaderBytes))
		g.header.BaseIndex = first.Index
	}
	s.log.Error(msgCorruptHeader, "file", g.path, "error", err)
	r.headersWritten++
	g.header.Put(b)
	if _, err := f.WriteAt(b[:format.FileHeaderBytes], 0); err != nil {
		return false, err
	}
	return true, f.Sync()
}

// copiedHeader returns the copy of a segment's header that starts its index or state file. Unlike a
// write mark, the copy also records which segments a compacted one replaces.
func (r *recovery) copiedHeader(g *segment) (format.FileHeader, bool) {
	for _, extension := range []string{format.IndexExtension, format.StateExtension} {
		b, err := format.ReadFile(r.store.ports.FS, g.stem()+extension, format.StateFileBytesMax)
		if err != nil || len(b) < format.FileHeaderBytes {
			continue
		}
		h, err := format.ParseFileHeader(b[:format.FileHeaderBytes])
		if err == nil {
			err = format.CheckOwner(&h, &g.header)
		}
		if err == nil && h.BaseOffset == g.header.BaseOffset && h.BaseIndex > 0 {
			h.Kind = format.FileSegment
			return h, true
		}
	}
	return format.FileHeader{}, false
}

// zerosAfterHeader reports whether a segment file has only zeros after its header. An unreadable
// block counts as data.
func zerosAfterHeader(f core.File, size int64) bool {
	var w format.ScanWindow
	w.Reset(f, size)
	for at := int64(format.FileHeaderBytes); at < size; at += format.ScanWindowBytes {
		if !format.AllZero(w.View(at, format.ScanWindowBytes)) {
			return false
		}
	}
	return w.Unreadable == 0
}

// findState loads the newest valid state file whose position still exists in the log's segments.
func (r *recovery) findState() error {
	s, l := r.store, r.log
	l.start = r.journal.Checkpoint.LogStart
	want := s.newSegment(l, 0, 0, 0, 0).header
	state, bad, err := format.LatestValidState(s.ports.FS, l.id.dir(), &want, r.usable)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil // the directory is created with the first segment
	}
	for _, c := range bad {
		s.log.Warn("a state file is corrupt; using an older one and the log instead", "log",
			l.id.String(), "file", c.Name, "error", c.Err)
	}
	whole := len(l.segments) == 0 || l.segments[0].header.BaseIndex <= 1
	switch {
	case err != nil && !errors.Is(err, format.ErrStateUnusable):
		return err
	case state == nil && !whole:
		return ErrStateMissing
	case state == nil:
		return nil
	}
	r.state = state
	l.index, l.end = state.Index, state.NextOffset
	l.term, l.generation = state.Term, state.Generation
	l.start = max(l.start, state.LogStart)
	l.epochs = state.Epochs.Clone()
	l.states.index = state.Index
	l.setApplied(state.Index, state.NextOffset)
	if g := l.segmentByNumber(state.Segment); g != nil {
		g.statePoint, g.stateVerified = state.Index, true
	}
	r.recordDurable(state.Index, state.NextOffset, state.Generation)
	return nil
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
	bytes := len(p.Frames) * logFrameCost
	if r.state != nil {
		bytes += len(r.state.Owner)
	}
	if !r.budget.take(bytes) {
		return errScanLater
	}
	from := 0
	if r.state != nil {
		for l.segments[from].header.Segment != r.state.Segment {
			from++
		}
	}
	scanner := r.store.replay.scanners.get()
	defer r.store.replay.scanners.put(scanner)
	for i := from; i < len(l.segments); i++ {
		if err := r.scanSegment(scanner, i); err != nil {
			return err
		}
	}
	return nil
}

func (r *recovery) scanSegment(sc *format.Scanner, i int) error {
	l := r.log
	g := l.segments[i]
	end := core.Index(1<<63 - 1)
	if i+1 < len(l.segments) {
		end = l.segments[i+1].header.BaseIndex
	}
	f, err := r.store.ports.FS.OpenRead(g.path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if err := sc.Open(f, size, &g.header); err != nil {
		if w := &sc.Window; w.Unreadable > 0 {
			err = fmt.Errorf("%w: %w", format.ErrUnreadable, w.Err)
		}
		return fmt.Errorf("%s: %w", g.path, err)
	}
	if r.state != nil && r.state.Segment == g.header.Segment {
		sc.Seek(r.state.Sealed())
	}
	from, holes := g.header.BaseIndex, 0
	for sc.Next() {
		h := &sc.Frame
		if h.Kind == format.FrameWriteMark {
			r.recordDurable(h.Index, h.BaseOffset, h.Generation)
			continue
		}
		if !format.FrameIndexed(h.Kind) || h.Index >= end {
			continue
		}
		if h.Partition != l.id.Partition {
			return fmt.Errorf("%s at byte %d: %w (ID %d)", g.path, sc.Position,
				format.ErrFrameForeign, h.Partition)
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
		r.keepExcerpt(&f, h, sc.Payload)
		if !r.budget.take(logFrameCost + len(f.excerpt)) {
			return errScanLater
		}
		r.frames = append(r.frames, f)
	}
	if err := sc.Err(); err != nil {
		return fmt.Errorf("%s: %w", g.path, err)
	}
	if w := &sc.Window; w.Unreadable > 0 {
		r.unreadableErr = fmt.Errorf("%s: %w: %w", g.path, format.ErrUnreadable, w.Err)
		if w.BadLast >= sc.End {
			r.unreadableTo = end
		}
	}
	r.holes = append(r.holes, sc.Holes...)
	r.scanned[g] = sc.End
	if sc.Torn {
		r.holes = append(r.holes, sc.Tail)
		r.hasTornTail[g] = true
	}
	return nil
}

// keepExcerpt keeps the needed parts of a scanned frame, up to excerptBytesMax per log. A malformed
// frame is read again if it turns out to belong to the log.
func (r *recovery) keepExcerpt(f *recoveredFrame, h *format.FrameHeader, payload []byte) {
	if len(r.excerpts) >= excerptBytesMax {
		return
	}
	if f.parse(h, payload) != nil {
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
			f.logStart = start
		}
	case format.FrameMarker:
		f.marker = slices.Clone(payload)
	}
	return nil
}
