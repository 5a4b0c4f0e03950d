package inspect

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// partitionVerifier checks one partition's directory.
type partitionVerifier struct {
	*verifier
	dir  string
	want format.FileHeader // Partition is filled in from the first segment

	segments []verifiedSegment
	states   map[core.SegmentNumber]*format.State
	others   []core.DirEntry // indexes and states

	journaled *journalState
	runs      []frameRun
	durable   core.Index

	offloadLimit core.Offset // a state file says that the records below it are in the bucket
}

type verifiedSegment struct {
	name      string
	size      int64
	header    format.FileHeader
	badHeader bool
	holes     []format.Hole
	torn      bool
	tail      format.Hole
}

func (p *partitionVerifier) run() error {
	entries, err := p.files.List(p.dir)
	if err != nil {
		return err
	}
	stems := map[string]bool{}
	for _, e := range entries {
		name := path.Join(p.dir, e.Name)
		base, number, extension, ok := format.ParseSegmentName(e.Name)
		switch {
		case format.IsUnfinished(e.Name):
			p.report.warn(name, "is incomplete; the next startup removes it")
		case !ok || e.IsDir:
			p.report.warn(name, "is not a partition file")
		case extension == format.LogExtension:
			stems[format.SegmentName(base, number)] = true
			if err := p.checkHeader(name, base, number, e.Size); err != nil {
				return err
			}
		case extension == format.IndexExtension || extension == format.StateExtension:
			p.others = append(p.others, e)
		case extension == format.KeepExtension: // it is empty
		default:
			p.report.warn(name, "is not a partition file")
		}
	}
	p.dropSuperseded()
	if p.want.Partition == 0 {
		p.journaled = &journalState{starts: map[core.Generation]core.Index{}}
	} else {
		p.journaled = p.journalState(p.want.Partition)
	}
	for i := range p.segments {
		p.journalState(p.segments[i].header.Partition).hasDir = true
	}
	if p.journaled.flags&format.CheckpointDropped != 0 {
		p.report.warn(p.dir,
			"is being removed, or replaced by a copy from another replica; the next startup completes the operation")
		return nil
	}
	p.durable = p.journaled.durable
	p.loadStates(stems)
	for i := range p.segments {
		if err := p.checkSegment(&p.segments[i]); err != nil {
			return err
		}
	}
	p.checkHoles()
	p.checkRuns()
	return nil
}

// checkHeader reads a segment's header and rejects a file that does not belong here.
func (p *partitionVerifier) checkHeader(name string, base core.Offset, number core.SegmentNumber,
	size int64) error {
	p.sum.Segments++
	f, err := p.files.OpenRead(name)
	if err != nil {
		return err
	}
	defer f.Close()
	b := make([]byte, min(size, format.FileHeaderBytes))
	if n, err := f.ReadAt(b, 0); n < len(b) {
		p.report.addCorruption(CorruptionLine{File: name, End: int64(len(b)), What: err.Error()})
		return nil
	}
	h, err := format.ParseFileHeader(b)
	s := verifiedSegment{name: name, size: size, header: h}
	if err != nil {
		// A file with no write after its header never held data. Its creation was interrupted, and
		// recovery removes it.
		var w format.ScanWindow
		w.Reset(f, size)
		first, readErr := w.View(format.FileHeaderBytes, 2*format.FrameHeaderBytes)
		neverWritten := readErr == nil && format.AllZero(first)
		p.report.addCorruption(CorruptionLine{File: name, End: int64(len(b)), What: err.Error(), Torn: neverWritten})
		if neverWritten || !p.scanner.Salvage(f, size) {
			return nil
		}
		s.badHeader = true
		s.header = p.scanner.Header
		s.header.Segment, s.header.BaseOffset = number, base
	} else {
		if !p.checkDirectoryID(name, &h) {
			return nil
		}
		want := p.want
		want.Segment = number
		if want.Partition == 0 {
			want.Partition = h.Partition
		}
		if err := format.CheckOwner(&h, &want); err != nil || h.Kind != format.FileSegment ||
			h.BaseOffset != base {
			p.report.corruptf(name,
				"foreign file: its header has %s, topic %s, partition %d (id %d), segment %d, base offset %d: %v",
				h.Kind, h.Topic, h.Number, h.Partition, h.Segment, h.BaseOffset, err)
			return nil
		}
		p.want.Partition = h.Partition
	}
	p.segments = append(p.segments, s)
	return nil
}

// dropSuperseded drops the segments that a compacted segment replaces, and sorts the rest.
func (p *partitionVerifier) dropSuperseded() {
	headers := make([]format.FileHeader, len(p.segments))
	for i := range p.segments {
		headers[i] = p.segments[i].header
	}
	var left []verifiedSegment
	for i, out := range format.SupersededSegments(headers) {
		if out {
			p.report.warn(p.segments[i].name,
				"was replaced by a compacted segment; the next startup removes it")
			continue
		}
		left = append(left, p.segments[i])
	}
	slices.SortStableFunc(left, func(a, b verifiedSegment) int {
		return cmp.Or(cmp.Compare(a.header.BaseIndex, b.header.BaseIndex), cmp.Compare(a.header.Segment, b.header.Segment))
	})
	for i := 1; i < len(left); i++ {
		if a, b := &left[i-1].header, &left[i].header; format.SegmentsOverlap(a, b) ||
			a.ReplacesNext > 0 && b.ReplacesNext > 0 &&
				b.BaseIndex < a.ReplacesNext {
			p.report.corruptf(left[i].name, "overlaps %s", left[i-1].name)
		}
	}
	p.segments = left
}

// loadStates parses the states, which are compared while their segments are read.
func (p *partitionVerifier) loadStates(stems map[string]bool) {
	p.states = map[core.SegmentNumber]*format.State{}
	for _, e := range p.others {
		base, number, extension, _ := format.ParseSegmentName(e.Name)
		name := path.Join(p.dir, e.Name)
		if !stems[format.SegmentName(base, number)] {
			p.report.warn(name, "its segment is missing")
		}
		if extension != format.StateExtension {
			continue
		}
		p.sum.States++
		p.sum.Bytes += e.Size
		want := p.want
		want.Segment = number
		s, err := format.LoadState(p.files, name, &want, base)
		if err != nil {
			p.report.corruptf(name,
				"%v; the broker uses the previous state file and the log instead", err)
			continue
		}
		p.states[number] = s
		p.durable = max(p.durable, s.Index)
		p.journaled.logStart = max(p.journaled.logStart, s.LogStart)
		if m, err := object.PointManifest(s.Owner); err == nil && m.Offloads {
			p.offloadLimit = max(p.offloadLimit, m.Next)
		}
	}
}

// checkSegment reads one segment to its end.
func (p *partitionVerifier) checkSegment(v *verifiedSegment) error {
	f, err := p.files.OpenRead(v.name)
	if err != nil {
		return err
	}
	defer f.Close()
	p.sum.Bytes += v.size
	s := &p.scanner
	if v.badHeader {
		if !s.Salvage(f, v.size) {
			return nil
		}
	} else if err := s.Open(f, v.size, &v.header); err != nil {
		p.report.corruptf(v.name, "%v", err)
		return nil
	}
	p.index.Reset(v.header.BaseOffset, v.header.BaseIndex)
	state := p.states[v.header.Segment]
	index, next := v.header.BaseIndex-1, v.header.BaseOffset
	s.Skip = format.EverySector()
	err = s.Scan(func(*format.FrameHeader, []byte) error {
		if state != nil && s.Position >= state.Position {
			p.checkState(v, state, index, next)
			state = nil
		}
		switch s.Frame.Kind {
		case format.FrameData:
			p.checkBatches(v.name, s)
		case format.FrameMarker:
			checkMarker(p.report, v.name, &s.Frame, s.Payload)
		case format.FrameWriteMark:
			p.durable = max(p.durable, p.journaled.validUpTo(s.Frame.Index, s.Frame.Generation))
		case format.FrameGeneration:
			p.journaled.recordGeneration(s.Frame.Generation, s.Frame.Index)
		}
		p.index.AddScanned(s)
		if !format.FrameIndexed(s.Frame.Kind) {
			return nil
		}
		p.sum.Frames++
		p.journaled.trackLogStart(&s.Frame, s.Payload)
		first := s.Frame.Index
		if v.header.ReplacesNext > 0 && len(s.Holes) == 0 {
			first = min(first, index+1)
		}
		p.runs = addToRuns(p.runs, &s.Frame, first, v.name)
		index, next = s.Frame.Index, s.Frame.Next()
		return nil
	})
	if state != nil && state.Position <= s.End {
		p.checkState(v, state, index, next)
	} else if state != nil {
		p.report.corruptf(stateName(v.name), "refers to position %d, but its segment ends at %d",
			state.Position, s.End)
	}
	if err != nil {
		p.report.corruptf(v.name, "%v", err)
	}
	v.holes, v.torn, v.tail = slices.Clone(s.Holes), s.Torn, s.Tail
	if v.header.ReplacesNext > 0 && index+1 != v.header.ReplacesNext {
		p.report.corruptf(v.name, "is compacted up to log entry %d, but ends at entry %d",
			v.header.ReplacesNext-1,
			index)
	}
	if !v.badHeader {
		p.checkIndex(v)
	}
	return nil
}

func stateName(log string) string {
	return log[:len(log)-len(format.LogExtension)] + format.StateExtension
}

// checkState checks that a state file has the log index and next offset that the segment has at the
// state's position.
func (p *partitionVerifier) checkState(v *verifiedSegment, s *format.State, index core.Index,
	next core.Offset) {
	if s.Index != index || s.NextOffset != next {
		p.report.corruptf(stateName(v.name),
			"expects index %d and next offset %d at position %d, but the segment has index %d and next offset %d",
			s.Index, s.NextOffset, s.Position, index, next)
	}
}

// checkBatches checks the record batches of a data frame.
func (p *partitionVerifier) checkBatches(name string, s *format.Scanner) {
	h := &s.Frame
	next := h.BaseOffset
	corrupt := func(what string) {
		p.report.addCorruption(CorruptionLine{File: name, Start: s.Position,
			End: s.Position + format.FrameHeaderBytes + int64(h.Bytes), What: what,
			Partition: h.Partition, IndexFirst: h.Index, IndexNext: h.Index + 1, OffsetFirst: new(h.BaseOffset),
			OffsetNext: new(h.Next())})
	}
	err := format.EachBatch(s.Payload, func(_ int, b proto.Batch) error {
		p.sum.Batches++
		p.sum.Records += int64(b.Count())
		base := core.Offset(b.BaseOffset())
		// Compaction may leave gaps between a frame's batches, but never overlaps.
		if base < next || core.Offset(b.NextOffset()) > h.Next() ||
			b.LeaderEpoch() != int32(h.Term) {
			corrupt("a batch's offsets or epoch do not match its log entry")
		}
		next = core.Offset(b.NextOffset())
		return b.ValidateCRC()
	})
	if err != nil {
		corrupt(err.Error())
	}
}

// checkIndex compares a segment's index file with the index just built. The index is only a cache,
// so a bad one is just a warning.
func (p *partitionVerifier) checkIndex(v *verifiedSegment) {
	name := v.name[:len(v.name)-len(format.LogExtension)] + format.IndexExtension
	b, err := format.ReadFile(p.files, name, format.IndexFileBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	p.sum.Indexes++
	p.sum.Bytes += int64(len(b))
	var h format.FileHeader
	var x *format.Index
	if err == nil {
		h, x, err = format.ParseIndexFile(b)
	}
	if err == nil {
		err = format.CheckOwner(&h, &v.header)
	}
	if err != nil {
		p.report.warn(name, "%v; the next startup rebuilds it", err)
		return
	}
	if len(v.holes) > 0 || v.torn {
		return // the index may still describe data that the segment lost
	}
	same := h.Salt == v.header.Salt && len(x.Entries) <= len(p.index.Entries) &&
		slices.Equal(x.Entries, p.index.Entries[:len(x.Entries)])
	switch {
	case !same:
		p.report.warn(name, "does not match its segment; the next startup rebuilds it")
	case format.AlignUp(x.End) != format.AlignUp(p.index.End):
		p.report.warn(name,
			"ends at position %d, but its segment ends at %d; the next startup rebuilds it",
			x.End, p.index.End)
	case len(x.Entries) != len(p.index.Entries) || x.NextOffset != p.index.NextOffset ||
		x.LastIndex != p.index.LastIndex ||
		x.MaxTimestamp != p.index.MaxTimestamp:
		p.report.warn(name, "does not match its segment; the next startup rebuilds it")
	case !sameMarkers(&x.Markers, &p.index.Markers):
		// The broker would accept this file, and readers could see aborted records.
		p.report.corruptf(name, "does not match its segment's transaction markers; delete this file, and the broker rebuilds it")
	}
}

// checkHoles decides whether each hole is corruption or a torn write. A hole is a torn write if its
// data was never recorded as durable. It is also a torn write if the journal still has the data,
// because segments are synced later than the journal and recovery rewrites them from it. That
// second rule does not apply below the sealed point, where the segment itself is known to be
// synced.
func (p *partitionVerifier) checkHoles() {
	for i := range p.segments {
		v := &p.segments[i]
		// A hole at or after the next segment's first index is not corruption. Recovery starts a
		// new segment if a truncated frame left data in the last block of the old one.
		left := func(h *format.Hole) bool {
			return i+1 < len(p.segments) && h.IndexFirst >= p.segments[i+1].header.BaseIndex
		}
		for _, h := range v.holes {
			p.report.addCorruption(holeLine(v.name, h, v.header.Partition, left(&h) || p.isTorn(&h)))
		}
		if v.torn {
			h := v.tail
			if h.IndexNext == h.IndexFirst {
				h.IndexNext++ // at least one frame was being written
			}
			p.report.addCorruption(holeLine(v.name, v.tail, v.header.Partition, left(&h) || p.isTorn(&h)))
		}
	}
}

func (p *partitionVerifier) isTorn(h *format.Hole) bool {
	if errors.Is(h.Cause, format.ErrUnreadable) || h.IndexNext == h.IndexFirst {
		return false
	}
	if h.IndexFirst > p.durable {
		return true
	}
	if h.IndexFirst <= p.journaled.sealed {
		return false
	}
	for index := h.IndexFirst; index < h.IndexNext; {
		next := p.coveredUpTo(index)
		if next <= index {
			return index > p.durable
		}
		index = next
	}
	return true
}

// coveredUpTo returns the end of the range of frames, starting at index, that also exist elsewhere:
// in the journal, or in a later segment to which they were rewritten.
func (p *partitionVerifier) coveredUpTo(index core.Index) core.Index {
	next := index
	for _, runs := range [][]frameRun{p.journaled.runs, p.runs} {
		for _, r := range runs {
			if index >= r.first {
				next = max(next, r.next)
			}
		}
	}
	return next
}

// checkRuns looks for frames that are missing, duplicated or out of sequence.
func (p *partitionVerifier) checkRuns() {
	kept := p.takeRepairedRuns()
	all := slices.Clone(p.runs)
	if len(p.segments) > 0 {
		// Ignore journal frames that belong to removed segments.
		lowest := p.segments[0].header.BaseIndex
		for _, r := range p.journaled.runs {
			if r.next > lowest {
				all = append(all, r)
			}
		}
	} else {
		all = append(all, p.journaled.runs...)
	}
	for _, r := range all {
		p.journaled.recordGeneration(r.generation, r.first)
	}
	live, discarded := liveRuns(append(all, kept...), p.journaled.starts)
	p.sum.Discarded += discarded
	if len(live) == 0 {
		if p.durable > 0 && len(p.segments) > 0 {
			p.report.corruptf(p.dir, "log entries up to index %d were durable, but all are missing",
				p.durable)
		}
		return
	}
	next, end := live[0].first, live[0].base
	if len(p.segments) > 0 && p.segments[0].header.BaseIndex > 0 {
		next, end = p.segments[0].header.BaseIndex, p.segments[0].header.BaseOffset
		if end > max(p.journaled.logStart, p.offloadLimit) {
			p.report.warn(p.dir,
				"the first segment begins at offset %d, but the recorded log start is %d",
				end, p.journaled.logStart)
		}
	}
	for _, r := range live {
		switch {
		case r.first > next:
			p.reportGap(next, r.first, end, r.base, r.file)
		case r.first == next && end >= 0 && r.base != end:
			p.report.corruptf(r.file, "log entry %d begins at offset %d, but the previous entry ends at offset %d",
				r.first, r.base, end)
		}
		if r.next > next {
			next, end = r.next, r.end
		}
	}
	if p.durable >= next {
		p.reportGap(next, p.durable+1, end, -1, p.dir)
	}
}

// takeRepairedRuns removes and returns the runs before the last point where the generation falls. Only a
// repair causes that, by keeping some segments. Their generations void nothing, and each of them ends
// where the next segment begins.
func (p *partitionVerifier) takeRepairedRuns() (kept []frameRun) {
	compacted := make(map[string]bool) // such a file may have merged a kept segment with a fetched one
	for i := range p.segments {
		compacted[p.segments[i].name] = p.segments[i].header.ReplacesNext != 0
	}
	n := len(p.runs) - 1
	for n > 0 && (p.runs[n].generation >= p.runs[n-1].generation ||
		p.runs[n].file == p.runs[n-1].file && !compacted[p.runs[n].file]) {
		n--
	}
	if n <= 0 || p.journaled.flags&format.CheckpointReplicated == 0 {
		return nil
	}
	maps.DeleteFunc(p.journaled.starts, func(_ core.Generation, at core.Index) bool { return at < p.runs[n].first })
	i := 0
	for _, r := range p.runs[:n] {
		for p.segments[i].name != r.file {
			i++
		}
		if i+1 < len(p.segments) && r.next > p.segments[i+1].header.BaseIndex {
			h := &p.segments[i+1].header
			r.next, r.end = h.BaseIndex, h.BaseOffset
		}
		if r.first < r.next {
			kept = append(kept, r)
		}
	}
	p.runs = p.runs[n:]
	return kept
}

// reportGap reports frames that are missing everywhere, unless a hole was already reported for
// them.
func (p *partitionVerifier) reportGap(first, next core.Index, base, end core.Offset, file string) {
	if end >= 0 && end <= p.journaled.logStart {
		// This gap is harmless. Segments before the log start are removed concurrently, in no fixed
		// order, and the process exited partway.
		return
	}
	for i := range p.segments {
		v := &p.segments[i]
		for _, h := range append(slices.Clone(v.holes), v.tail) {
			if h.IndexNext > h.IndexFirst && h.IndexFirst <= first && h.IndexNext >= next {
				return
			}
		}
	}
	// Missing entries also count as lost if the journal lost a synced group and a frame written
	// after that group survived. The entries before that frame must have been durable.
	lost := p.corruptJournal[p.journaled.shard] && base >= 0 && end > base
	if first > p.durable && !lost {
		p.report.warn(file,
			"log entries [%d, %d) are missing after the last durable entry (%d); the next startup truncates the log there",
			first, next, p.durable)
		return
	}
	line := CorruptionLine{File: file, What: "log entries are missing", Partition: p.want.Partition,
		IndexFirst: first, IndexNext: next}
	if base >= 0 && end > base {
		line.OffsetFirst, line.OffsetNext = &base, &end
	}
	p.report.addCorruption(line)
}
