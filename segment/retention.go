package segment

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// retention finds data that exceeds a log's age or size limit, and removes data before the log
// start.
type retention struct {
	*environment
	logs     *logLists
	tails    *tails
	removals *removals
	indexes  *indexLoader
	scans    int // expiryScan jobs in progress
}

// Retention first moves the log start durably, then frees the space. Segments before the log start
// are removed, and the active segment rolls when most of it is before the log start. A segment is
// removed only if the log can be recovered from a later state file.
//
// Retention by age moves the log start to the first unexpired frame, even within a segment, but
// never past the owner's RetentionHold. Retention by size moves it by whole segments, or into a
// segment that exceeds the limit on its own, but never past the owner's SizeHold.

// targetStart returns the offset at which the log should start. The size limit counts only records,
// so that frequent offset commits do not push out the records that a group is reading. Once the log
// reaches twice the limit, the entries that store those commits (state frames) count too, to keep
// disk usage bounded. They never count against records from the owner's JobHold on.
func (s *retention) targetStart(l *Log) core.Offset {
	if start := s.remoteStart(l); start > l.start {
		return start
	}
	start, limit, hold := l.start, l.options.RetentionBytes, l.retentionHold()
	size := s.measuredSize(l) // size of the segments from g on; records is the part in records
	records, counted := int64(0), false
	first, sizeHold, jobHold := 0, l.sizeHold(), l.jobHold()
	for i, g := range l.segments[:max(0, len(l.segments)-1)] {
		next := l.segments[i+1].header.BaseOffset
		if next <= l.start { // about to be removed, or waiting for a state file
			size, first = size-g.measuredBytes(), i+1
			continue
		}
		tooLarge := false
		if left := size - g.measuredBytes(); limit >= 0 && left >= limit && next <= sizeHold {
			if !counted {
				records, counted = s.measuredRecordBytes(l.segments[i:], 0), true
			}
			tooLarge = left-limit >= limit && next <= jobHold || records-g.measuredRecordBytes() >= limit
		}
		tooOld := l.options.RetentionNanos >= 0 && g.appendLast != 0 && next <= hold &&
			s.age(g.appendLast) > l.options.RetentionNanos
		if !tooLarge && !tooOld || !l.restorable(i) {
			break
		}
		start, first = next, i+1
		size, records = size-g.measuredBytes(), records-g.measuredRecordBytes()
	}
	if limit >= 0 && size-limit > limit && l.segments[first].next > jobHold {
		size = s.measuredRecordBytes(l.segments[first:], 0)
	}
	if limit >= 0 && size-2*limit > l.options.SegmentBytes && l.segments[first].measuredBytes() > limit &&
		l.segments[first].next <= sizeHold {
		// The segment is far larger than the limit, because it was written before the limit was
		// set.
		return s.startWithinSegment(l, start, first, format.FileHeaderBytes+size-limit)
	}
	if hold = max(hold, start); max(start, l.retention.expiry.offset) >= hold {
		return hold // all earlier records have expired, so no search is needed
	}
	return min(s.startWithinSegment(l, start, first, 0), hold)
}

// measuredSize returns a lower bound for the size of a log's segments. If the log may exceed its size
// limit, it starts loading the indexes of the unmeasured segments, so that a later call is exact.
func (s *retention) measuredSize(l *Log) int64 {
	var least, most int64
	for _, g := range l.segments {
		least, most = least+g.measuredBytes(), most+g.bytes()
	}
	if limit := l.options.RetentionBytes; limit >= 0 && most > limit {
		for _, g := range l.segments {
			if g.unmeasured && g.indexJob == nil && g.next > l.start {
				s.indexes.load(g, noopIndexWaiter{})
			}
		}
	}
	return least
}

// measuredRecordBytes returns the size of the segments' records from an offset on. It leaves out the segments whose
// indexes it needs, and starts loading those indexes.
func (s *retention) measuredRecordBytes(segments []*segment, from core.Offset) (bytes int64) {
	for _, g := range segments {
		if g.next <= max(from, g.header.BaseOffset) {
			continue
		}
		if !g.statsKnown && !g.indexComplete() && g.indexJob == nil {
			s.indexes.load(g, noopIndexWaiter{})
		}
		bytes += bytesFrom(from, g.header.BaseOffset, g.next, g.measuredRecordBytes())
	}
	return bytes
}

// measuredRecordBytes returns the segment's size without state frames, or 0 if that is unknown. A segment without
// records counts as 0 too, because the padding of many such segments would add up to any limit.
func (g *segment) measuredRecordBytes() int64 {
	if g.next == g.header.BaseOffset || !g.statsKnown && !g.indexComplete() {
		return 0
	}
	return max(g.measuredBytes()-g.stateFrameSize(), 0)
}

// stateFrameBytes returns how many bytes of the segments are state frames, the entries that store
// offset commits. If a segment's index is not loaded, it starts loading the index and returns known
// = false.
func (s *retention) stateFrameBytes(segments []*segment) (bytes int64, known bool) {
	known = true
	for _, g := range segments {
		if !g.statsKnown && !g.indexComplete() {
			known = false
			s.indexes.load(g, noopIndexWaiter{})
			continue
		}
		bytes += g.stateFrameSize()
	}
	return bytes, known
}

// noopIndexWaiter is a no-op waiter for loading an index only to get the segment's statistics.
type noopIndexWaiter struct{}

func (noopIndexWaiter) indexLoaded(error) {}

// removeTrimmed removes the segments that lie before the log start.
func (s *retention) removeTrimmed(l *Log) {
	n := 0
	for n+1 < len(l.segments) && l.segments[n+1].header.BaseOffset <= l.start && l.restorable(n) {
		n++
	}
	if n = s.unusedSegments(l, n); n > 0 && (l.replica == nil || l.worthRemoving(n)) {
		s.removeFirst(l, n)
	}
}

// unusedSegments returns how many of a log's first n segments can be removed right now.
func (s *retention) unusedSegments(l *Log, n int) int {
	for i, g := range l.segments[:n] {
		if g.lastIndex > l.sealed.Index {
			return i
		}
		if g.users > 0 || g.readers > 0 || g.indexJob != nil {
			// Retry soon. Segments are removed in order, so the later ones wait too.
			l.retention.swept = false
			return i
		}
	}
	return n
}

// removeFirst removes a log's first n segments.
func (s *retention) removeFirst(l *Log, n int) {
	ordered := l.offloadLimit() > 0
	for _, g := range l.segments[:n] {
		s.stats.SegmentsRemoved++
		s.dropChunksOf(l, g)
		if ordered {
			s.removals.removeInOrder(g)
		} else {
			s.removals.removeSegment(g)
		}
	}
	l.segments = slices.Delete(l.segments, 0, n)
	l.pruneCorruptRanges()
	l.trimEpochs()
}

// trimEpochs drops the epochs that nobody can ask about anymore. Readers need them back to the log
// start, even if that is in the bucket. Sending the first local entry to a follower needs the term
// before it.
func (l *Log) trimEpochs() {
	if l.replica == nil {
		l.epochs.Trim(l.start)
		return
	}
	keep := l.segments[0].header.BaseIndex - 1
	if i := slices.IndexFunc(l.epochs.Starts, func(e format.EpochStart) bool { return e.Offset > l.start }); i >= 0 {
		keep = min(keep, l.epochs.Starts[i].Index-1)
	}
	l.epochs.TrimIndex(keep)
}

// emptyPrefixEntriesMax is how many entries without records may stay before the start of a
// replicated log.
const emptyPrefixEntriesMax = 64

// worthRemoving reports whether the first n segments have records or many entries. Once they are
// removed, a new replica has to take a full copy of the log. That is not worthwhile if they hold
// only a few entries that start leader epochs.
func (l *Log) worthRemoving(n int) bool {
	return l.start > 0 || l.segments[n].header.BaseIndex > emptyPrefixEntriesMax
}

// dropChunksOf takes a removed segment's chunks out of memory.
func (s *retention) dropChunksOf(l *Log, g *segment) {
	for l.chunks.len() > 0 && l.chunks.at(0).segment == g && l.chunks.at(0).state == chunkSealed {
		s.tails.dropFirst(l, l.chunks.at(0))
	}
}

// rollTrimmedBytesMin is the minimum size for rolling a segment that is only partly trimmed.
const rollTrimmedBytesMin = 1 << 20
