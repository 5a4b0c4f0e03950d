package segment

import (
	"cmp"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// expiryScansMax limits concurrent expiryScan jobs, since each may block on the disk.
const expiryScansMax = 4

// startWithinSegment refines the log start inside a segment. It returns the offset of the first
// unexpired entry. If the before argument is not 0, entries that start before that file position in
// l.segments[first] are skipped too. If the entries are on disk, a worker searches them, and a
// later call uses the result.
func (s *retention) startWithinSegment(l *Log, start core.Offset, first int, before int64) core.Offset {
	ageMax, a := l.options.RetentionNanos, &l.retention.expiry
	if ageMax < 0 && before == 0 || start >= l.end {
		return start
	}
	var g *segment
	if first < len(l.segments) {
		g = l.segments[first]
	}
	if before > 0 && a.ignoresHold {
		*a = expiryPoint{} // the caller does not cap this result at the hold
	}
	if a.offset >= start {
		start = a.offset
		if fresh := a.fresh; fresh && a.time != 0 {
			a.fresh = false
			return start // frames expire continuously, so leave the next ones for the next interval
		}
		young := ageMax < 0 || a.time != 0 && s.age(a.time) <= ageMax
		small := before == 0 || a.segment == g.header.Segment &&
			before-a.position <= l.options.SegmentBytes
		if young && small {
			return start
		}
	}
	if i, cached := l.cached(start); cached && before == 0 {
		*a = s.findExpiryInMemory(l, i)
		a.offset, a.ignoresHold = max(a.offset, start), true
		return a.offset
	}
	if g = l.segmentAt(start); g != nil {
		s.startExpiryScan(g, start, before)
	}
	return start
}

// findExpiryInMemory finds the first unexpired frame, starting at chunk i.
func (s *retention) findExpiryInMemory(l *Log, i int) expiryPoint {
	unexpired := func(c *chunk, at int) bool {
		return s.age(c.appendTime(at)) <= l.options.RetentionNanos
	}
	n := l.chunks.len()
	j := i + sort.Search(n-i, func(k int) bool {
		c := l.chunks.at(i + k)
		return c.empty() || unexpired(c, c.start+format.FrameHeaderBytes)
	})
	if j > i { // the previous chunk may end with unexpired frames
		c := l.chunks.at(j - 1)
		k := sort.Search(len(c.points), func(k int) bool { return unexpired(c, int(c.points[k].at)) })
		at := c.start + format.FrameHeaderBytes
		if k > 0 {
			at = int(c.points[k-1].at)
		}
		for at < c.used {
			f := readFrameFields(c.slab.Bytes[at:])
			if unexpired(c, at) {
				return expiryPoint{offset: f.base, time: c.appendTime(at)}
			}
			at += format.FrameHeaderBytes + f.bytes
		}
	}
	if j == n || l.chunks.at(j).empty() {
		return expiryPoint{offset: l.chunks.at(j - 1).next}
	}
	c := l.chunks.at(j)
	return expiryPoint{offset: c.base, time: c.appendTime(c.start + format.FrameHeaderBytes)}
}

// rollByAge sets the time at which the active segment rolls because of its age. It also flushes old
// entries from the journal to that segment. A quiet log might never write enough to trigger a roll
// or a flush by size.
func (s *retention) rollByAge(l *Log) {
	if g := l.active(); g != nil && !g.empty() && g.rollAt == 0 {
		if g.appendFirst != 0 {
			g.rollAt = max(1, s.mono+l.options.SegmentNanos-s.age(g.appendFirst))
		} else {
			s.startExpiryScan(g, -1, 0)
		}
	}
	if l.issued < l.chunks.len() {
		if c := l.chunks.at(l.issued); !c.empty() &&
			s.age(c.appendTime(c.start+format.FrameHeaderBytes)) >= l.options.SegmentNanos {
			s.logs.requestFlush(l, l.index)
		}
	}
}

// expiryScan is a worker job that finds how many of a segment's entries may be removed: those that
// have expired or start before a given file position. It can do a binary search without an index.
// Entries are ordered by age, and every write starts with a marker that a scan can find from any
// position.
type expiryScan struct {
	retention *retention
	segment   *segment
	options   LogOptions // as of the job's start
	path      string
	header    format.FileHeader
	end       format.SealedPoint
	from      int64 // frames before this position are known to be removable
	before    int64
	hold      core.Offset // frames past this offset are not removed by age
	// Records below this offset are known to be removable. If the offset is -1, the scan only finds
	// the segment's age.
	start core.Offset
	clock core.SteadyClock
	mono  int64

	first int64 // append time of the segment's first frame
	found expiryPoint
	err   error
}

// startExpiryScan starts an expiryScan unless too many are running.
func (s *retention) startExpiryScan(g *segment, start core.Offset, before int64) {
	end := g.end()
	if g == g.log.active() {
		end = g.log.sealed // later frames are still in memory
	}
	if s.scans >= expiryScansMax || g.scanningExpiry || g.removing || end.Segment != g.header.Segment {
		return
	}
	j := &expiryScan{retention: s, segment: g, options: g.log.options, path: g.path, header: g.header,
		end: end, from: format.FileHeaderBytes,
		before: before, hold: NoHold, start: start, clock: s.steady.Clone(), mono: s.mono}
	if before > 0 { // the caller cannot tell afterward which frames were selected by age
		j.hold = g.log.retentionHold()
	}
	if a := &g.log.retention.expiry; a.segment == g.header.Segment {
		j.from = a.position
	}
	if s.ports.Workers.Submit(j) {
		s.scans++
		g.scanningExpiry = true
		g.readers++ // keeps the file from being removed
	}
}

// removable reports whether a frame may be removed.
func (j *expiryScan) removable(h *format.FrameHeader, position int64) bool {
	return position < j.before || j.options.RetentionNanos >= 0 && h.Next() <= j.hold &&
		j.clock.Age(h.AppendTime, j.mono) > j.options.RetentionNanos
}

// linearScanBytes is the range at which the binary search switches to a linear scan.
const linearScanBytes = 64 << 10

// Run searches the segment.
func (j *expiryScan) Run() {
	f, err := j.retention.workerFS.deletion.OpenRead(j.path)
	if err != nil {
		j.err = err
		return
	}
	defer f.Close()
	var sc format.Scanner
	if j.err = sc.Open(f, j.end.Position, &j.header); j.err != nil {
		return
	}
	sc.IndexLimit = j.end.Index + 1
	j.err = sc.ScanEntries(func(h *format.FrameHeader, _ []byte) error {
		j.first = h.AppendTime
		return format.ErrStopScan
	})
	if j.err != nil || j.start < 0 {
		return
	}
	low, high := j.from, j.end.Position
	for high-low > linearScanBytes {
		middle := format.AlignUp(low + (high-low)/2)
		sc.SeekMark(middle)
		at, removable := sc.At, false
		if j.err = sc.ScanEntries(func(h *format.FrameHeader, _ []byte) error {
			removable = at < high && j.removable(h, sc.Position)
			return format.ErrStopScan
		}); j.err != nil {
			return
		}
		if removable {
			low = at
		} else {
			high = middle
		}
	}
	// Advance only to the end of a removable frame. Corrupt frames after it may be unexpired, and
	// intact on other replicas.
	j.found = expiryPoint{offset: j.header.BaseOffset, segment: j.header.Segment, position: low}
	sc.SeekMark(low)
	j.err = sc.Scan(func(h *format.FrameHeader, _ []byte) error {
		switch {
		case h.Kind == format.FrameWriteMark:
			low = sc.Position
		case !format.FrameIndexed(h.Kind):
		case j.removable(h, sc.Position):
			j.found.offset, j.found.position = h.Next(), low
		default:
			j.found.time, j.found.fresh = h.AppendTime, true
			return format.ErrStopScan
		}
		return nil
	})
}

// Done stores the result and makes the log's next retention check due immediately.
func (j *expiryScan) Done() {
	s, g := j.retention, j.segment
	l := g.log
	s.scans--
	g.scanningExpiry = false
	if s.removals.unpin(g); g.removing {
		return
	}
	if j.err != nil || l.state == logDropped || j.start < 0 && j.first == 0 {
		return // keep the records; their readers report any corruption
	}
	g.appendFirst = cmp.Or(g.appendFirst, j.first)
	if j.start >= 0 && l.options == j.options && l.state == logServing {
		a := &l.retention.expiry
		*a = j.found
		a.ignoresHold = j.before == 0
		if a.offset = max(a.offset, j.start); !a.fresh && a.offset < j.end.NextOffset {
			if !s.corruptEndExpired(g) {
				return // until the next interval
			}
			a.offset = j.end.NextOffset
		}
	}
	l.retention.at = 0
	s.logs.visitSoon(l)
}

// corruptEndExpired reports whether the corrupt entries at the end of a segment have expired. Their
// own append times are unreadable, so it uses the earliest known append time that is not before
// them.
func (s *retention) corruptEndExpired(g *segment) bool {
	l, at := g.log, g.appendLast
	for _, later := range l.segments[slices.Index(l.segments, g)+1:] {
		if at = cmp.Or(at, later.appendFirst); at == 0 && !later.empty() {
			s.startExpiryScan(later, -1, 0)
		}
	}
	return at != 0 && l.options.RetentionNanos >= 0 && s.age(at) > l.options.RetentionNanos
}

var _ core.Job = (*expiryScan)(nil)
