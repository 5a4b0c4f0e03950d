package segment

import (
	"cmp"
	"errors"
	"fmt"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// ErrExportGap reports that an export has stopped at records that are corrupt or missing.
var ErrExportGap = errors.New("the records are corrupt or missing on this node")

// ExportSink receives the frames of an Export.
type ExportSink interface {
	// Add is called on a worker with each data frame, and the filter for its aborted batches. It
	// returns false to reject the frame and end the export.
	Add(h *format.FrameHeader, payload []byte, filter aborted.Filter) bool
	// Finish is called on the worker after the last frame.
	Finish(*Export)
	// Exported is called on the shard at the end, possibly before Store.Export returns.
	Exported(*Export)
}

// Export passes a log's data frames to a sink, for an upload to the bucket. It reads segments and
// chunks in place, on a worker.
type Export struct {
	// The export covers the frames that end in (From, Limit]. From must be at or after the log start,
	// and Limit at or below Log.DecidedOffset.
	From, Limit core.Offset
	// BytesMax is about how much the sink accepts. The export may end early after that much.
	BytesMax int64
	// SkipLost, if set, reports whether the export may continue after records that are lost. It is
	// called on a worker.
	SkipLost func(format.OffsetRange) bool
	// Hint is from the log's previous export. The export updates it.
	Hint ExportHint
	Sink ExportSink

	// Bytes is the size of the accepted frames, including their aborted batches.
	Bytes int64
	// Skipped lists the offsets that SkipLost has left out, in order.
	Skipped []format.OffsetRange
	// Gap has the lost records at which the export has stopped with ErrExportGap.
	Gap format.OffsetRange
	// Complete is set if the sink has accepted every frame up to Limit.
	Complete bool
	// Err may be set although the sink has accepted frames. Every error is temporary, except that
	// ErrExportGap needs SkipLost.
	Err error
}

// ExportHint is a position in a segment. It spares the next export from rebuilding the index of a
// log that is mostly idle.
type ExportHint struct {
	segment *segment
	entry   format.IndexEntry
}

// exportJob prepares an export on the shard, and runs it on a worker.
type exportJob struct {
	*Export
	store *Store
	log   *Log
	end   core.Offset // how far this job reads; at most Limit

	search  abortSearch
	loading *segment // pinned while its index loads

	files  []exportFile // pinned, in log order
	slabs  []*core.Slab // retained
	chunks [][]byte     // the frames that follow the files
	ranges []format.AbortedRange
	// unknown has the offsets whose markers may be lost. It applies below unknownUntil.
	unknown      []format.OffsetRange
	unknownUntil core.Offset

	exportScan
}

// Export starts an export.
func (s *Store) Export(l *Log, e *Export) {
	core.Assert(e.Limit <= l.DecidedOffset(), "only applied and decided records are exported")
	j := &exportJob{Export: e, store: s, log: l, end: l.exportEnd(e)}
	j.search.reset(e.From, j.end)
	j.prepare()
}

// memoryStart returns the offset from which the log's frames are in memory.
func (l *Log) memoryStart() core.Offset {
	if l.chunks.len() == 0 {
		return l.end
	}
	return l.chunks.at(0).base
}

// segmentsFrom returns the segments that end after an offset.
func (l *Log) segmentsFrom(offset core.Offset) []*segment {
	return l.segments[sort.Search(len(l.segments), func(i int) bool { return l.segments[i].next > offset }):]
}

// exportEnd returns an offset up to which the log has plenty of data for an export, so that a long
// backlog doesn't make the export pin more than it reads.
func (l *Log) exportEnd(e *Export) core.Offset {
	if e.SkipLost != nil {
		return e.Limit
	}
	left, memory := 4*e.BytesMax, l.memoryStart() // state frames and padding are not exported
	for _, g := range l.segmentsFrom(e.From) {
		if g.next > min(memory, e.Limit) {
			break
		}
		if g.header.BaseOffset > e.From {
			left -= g.bytes()
		}
		if left <= 0 {
			return g.next
		}
	}
	for i := l.chunks.findOffset(e.From); i < l.chunks.len() && l.chunks.at(i).next < e.Limit; i++ {
		c := l.chunks.at(i)
		if left -= int64(c.used - c.start); left <= 0 {
			return c.next
		}
	}
	return e.Limit
}

// prepare loads the indexes that the export needs, one at a time, and then submits the job.
func (j *exportJob) prepare() {
	s, l := j.store, j.log
	if l.state == logDropped || l.swapping() || j.From < l.LocalStart() {
		j.fail(ErrStoreBusy)
		return
	}
	g := j.findAborted()
	if g == nil {
		g = j.findStart()
	}
	if g != nil {
		j.loading = g
		g.readers++
		s.indexes.await(g, j)
		return
	}
	if len(j.unknown) > 0 {
		if err := s.awaitMarkers(l); err != nil {
			j.fail(err)
			return
		}
	}
	j.pin()
	s.jobs.submit(j)
}

func (j *exportJob) fail(err error) {
	j.Err = err
	j.Sink.Exported(j.Export)
}

// findAborted copies the aborted ranges that concern the export. If it needs the index of a segment
// first, it returns that segment.
func (j *exportJob) findAborted() *segment {
	recent, _ := j.log.transactions()
	if recent == nil {
		return nil
	}
	if j.unknownUntil = min(j.end, recent.CompleteFrom()); j.From < j.unknownUntil {
		if g := j.search.advance(j.log, j.unknownUntil, j.store.mono); g != nil {
			return g
		}
	}
	j.ranges, j.unknown = j.search.copyRanges(recent), j.search.unknown
	return nil
}

// findStart sets the hint to a position at or before the first frame, if that frame is in the middle
// of a segment. If it needs the segment's index first, it returns the segment.
func (j *exportJob) findStart() *segment {
	rest := j.log.segmentsFrom(j.From)
	if len(rest) == 0 || j.From >= j.log.memoryStart() {
		return nil
	}
	switch g := rest[0]; {
	case g.indexed(j.From):
		entry, _ := g.index.Find(j.From)
		j.Hint, g.indexUsed = ExportHint{g, entry}, j.store.mono
	case j.Hint.segment == g && j.Hint.entry.Offset <= j.From:
	case g.header.BaseOffset < j.From && g != j.search.unreadable:
		return g
	default:
		j.Hint = ExportHint{}
	}
	return nil
}

// indexLoaded continues to prepare the export.
func (j *exportJob) indexLoaded(err error) {
	g := j.loading
	j.store.removals.unpin(g)
	if errors.Is(err, format.ErrSegmentUnreadable) {
		j.search.unreadable, err = g, j.store.awaitHeader(g, err)
	}
	if err != nil {
		j.fail(fmt.Errorf("index of %s: %w", g.path, err))
		return
	}
	j.prepare()
}

// pin keeps the segments and chunks of the export from being removed or reused.
func (j *exportJob) pin() {
	l := j.log
	if end := min(j.end, l.memoryStart()); j.From < end {
		for _, g := range l.segmentsFrom(j.From) {
			if g.header.BaseOffset >= end {
				break
			}
			g.readers++
			j.files = append(j.files, exportFile{segment: g, path: g.path, header: g.header, badSectors: g.badSectors,
				size: l.writtenEnd(g), indexLimit: min(g.lastIndex, l.sealed.Index) + 1, end: end})
		}
	}
	for i := l.chunks.findOffset(j.From); i < l.chunks.len() && l.chunks.at(i).base < j.end; i++ {
		c := l.chunks.at(i)
		c.slab.Retain()
		c.readTo = c.used
		j.slabs = append(j.slabs, c.slab)
		j.chunks = append(j.chunks, c.slab.Bytes[c.start+format.FrameHeaderBytes:c.used])
	}
}

// Done releases what the job has pinned, and records the corruption that it has found.
func (j *exportJob) Done() {
	s, l := j.store, j.log
	for _, slab := range j.slabs {
		slab.Release()
	}
	for _, f := range j.files {
		if l.state != logDropped && !f.segment.removing {
			s.recordHoles(l, f.path, f.holes, msgCorruptSegment)
		}
		s.noteSkipped(f.segment, f.badSectors)
		s.removals.unpin(f.segment)
	}
	s.stats.ReadBytes += uint64(j.readBytes)
	if j.unreadable != nil && errors.Is(j.Err, format.ErrUnreadable) {
		s.suspectError(j.unreadable.segment, j.next, j.unreadable.readErr)
		j.Err = s.readFailed(j.unreadable.path, j.Err)
	} else if j.unopened != nil {
		j.Err = s.readFailed(j.unopened.path, j.Err)
	}
	if errors.Is(j.Err, ErrExportGap) && l.state != logDropped && j.lostMarker != 0 {
		j.Err = cmp.Or(s.awaitRebuilds(l.segments...), j.Err)
	}
	if errors.Is(j.Err, ErrExportGap) && l.state != logDropped && j.Gap.Next > l.LocalStart() {
		if j.lostMarker != 0 {
			s.recordLostMarker(l, j.lostMarker)
		} else if g := l.segmentAt(j.Gap.First); g == nil || holeAt(g.badSectors.Holes(), j.Gap.First) == nil {
			_ = s.recordMissing(l, j.Gap.First, j.Gap.Next, errNoFrame)
		}
		j.Err = cmp.Or(l.awaitConfirmation(j.Gap.First, max(j.Gap.Next, j.lostMarker)), j.Err)
	}
	j.Sink.Exported(j.Export)
}
