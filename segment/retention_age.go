package segment

import (
	"cmp"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// ageLooksMax bounds the looks into segments that are under way: each may wait for the disk.
const ageLooksMax = 4

// within is where the log should start behind whole segments: at the first frame that is
// young enough, and at a position in the first segment that stays, if that is given. What is
// not in memory is looked up by a worker, and the next call knows.
func (s *retention) within(l *Log, start core.Offset, first int, before int64) core.Offset {
	most, a := l.options.RetentionNanos, &l.retention.aged
	if most < 0 && before == 0 || start >= l.end {
		return start
	}
	var g *segment
	if first < len(l.segments) {
		g = l.segments[first]
	}
	if before > 0 && a.ignoresHold {
		*a = agePoint{} // the caller does not cap this result at the hold
	}
	if a.offset >= start {
		start = a.offset
		if fresh := a.fresh; fresh && a.time != 0 {
			a.fresh = false
			return start // frames grow old all the time: the next ones are for the next interval
		}
		young := most < 0 || a.time != 0 && s.age(a.time) <= most
		small := before == 0 || a.segment == g.header.Segment &&
			before-a.position <= l.options.SegmentBytes
		if young && small {
			return start
		}
	}
	if i, cached := l.cached(start); cached && before == 0 {
		*a = s.agedInMemory(l, i)
		a.offset, a.ignoresHold = max(a.offset, start), true
		return a.offset
	}
	if g = l.segmentAt(start); g != nil {
		s.lookForAge(g, start, before)
	}
	return start
}

// agedInMemory finds the first frame that is young enough, from a chunk on.
func (s *retention) agedInMemory(l *Log, i int) agePoint {
	stays := func(c *chunk, at int) bool {
		return s.age(c.appendTime(at)) <= l.options.RetentionNanos
	}
	n := l.chunks.len()
	j := i + sort.Search(n-i, func(k int) bool {
		c := l.chunks.at(i + k)
		return c.empty() || stays(c, c.start+format.FrameHeaderBytes)
	})
	if j > i { // the chunk before may go on with young frames
		c := l.chunks.at(j - 1)
		k := sort.Search(len(c.points), func(k int) bool { return stays(c, int(c.points[k].at)) })
		at := c.start + format.FrameHeaderBytes
		if k > 0 {
			at = int(c.points[k-1].at)
		}
		for at < c.used {
			f := readFrameFields(c.slab.Bytes[at:])
			if stays(c, at) {
				return agePoint{offset: f.base, time: c.appendTime(at)}
			}
			at += format.FrameHeaderBytes + f.bytes
		}
	}
	if j == n || l.chunks.at(j).empty() {
		return agePoint{offset: l.chunks.at(j - 1).next}
	}
	c := l.chunks.at(j)
	return agePoint{offset: c.base, time: c.appendTime(c.start + format.FrameHeaderBytes)}
}

// ageSegment sees to it that the active segment ends in time, and that what waits for it in
// the journal gets there: nobody may write enough for that.
func (s *retention) ageSegment(l *Log) {
	if g := l.active(); g != nil && !g.empty() && g.rollAt == 0 {
		if g.appendFirst != 0 {
			g.rollAt = max(1, s.mono+l.options.SegmentNanos-s.age(g.appendFirst))
		} else {
			s.lookForAge(g, -1, 0)
		}
	}
	if l.issued < l.chunks.len() {
		if c := l.chunks.at(l.issued); !c.empty() &&
			s.age(c.appendTime(c.start+format.FrameHeaderBytes)) >= l.options.SegmentNanos {
			s.logs.requestFlush(l, l.index)
		}
	}
}

// ageLook finds on a worker up to where a segment's frames may go: those that are older than
// the log keeps, or that begin before a position. Frames lie in the order of their ages, and
// each write begins with a mark that can be found from anywhere, so it needs no index.
type ageLook struct {
	retention *retention
	segment   *segment
	options   LogOptions // when it began
	path      string
	header    format.FileHeader
	end       format.SealedPoint
	from      int64 // frames before it are known to go
	before    int64
	hold      core.Offset // frames past it do not go for their age
	// everything before it is known to go; -1: only the segment's own age is wanted
	start core.Offset
	clock core.SteadyClock
	mono  int64

	first int64 // append time of the segment's first frame
	found agePoint
	err   error
}

// lookForAge begins a look unless there are enough.
func (s *retention) lookForAge(g *segment, start core.Offset, before int64) {
	end := g.end()
	if g == g.log.active() {
		end = g.log.sealed // what is written behind it is in memory
	}
	if s.looks >= ageLooksMax || g.looking || g.removing || end.Segment != g.header.Segment {
		return
	}
	j := &ageLook{retention: s, segment: g, options: g.log.options, path: g.path, header: g.header,
		end: end, from: format.FileHeaderBytes,
		before: before, hold: NoHold, start: start, clock: s.steady.Clone(), mono: s.mono}
	if before > 0 { // the caller cannot tell afterward which frames went for their age
		j.hold = g.log.retentionHold()
	}
	if a := &g.log.retention.aged; a.segment == g.header.Segment {
		j.from = a.position
	}
	if s.ports.Workers.Submit(j) {
		s.looks++
		g.looking = true
		g.readers++ // its file stays
	}
}

// goes says whether a frame may go.
func (j *ageLook) goes(h *format.FrameHeader, position int64) bool {
	return position < j.before || j.options.RetentionNanos >= 0 && h.Next() <= j.hold &&
		j.clock.Age(h.AppendTime, j.mono) > j.options.RetentionNanos
}

// ageStepBytes is how near a look comes by halves, before it goes from frame to frame.
const ageStepBytes = 64 << 10

// Run looks.
func (j *ageLook) Run() {
	f, err := j.retention.ports.FS.OpenRead(j.path)
	if err != nil {
		j.err = err
		return
	}
	defer f.Close()
	var sc format.Scanner
	if j.err = sc.Open(f, j.end.Position, &j.header); j.err != nil {
		return
	}
	sc.Past = j.end.Index + 1
	if sc.NextIndexed() {
		j.first = sc.Frame.AppendTime
	}
	if j.err = sc.Err(); j.err != nil || j.start < 0 {
		return
	}
	low, high := j.from, j.end.Position
	for high-low > ageStepBytes {
		middle := format.AlignUp(low + (high-low)/2)
		sc.SeekMark(middle)
		if at := sc.At; !sc.Done && sc.NextIndexed() && at < high &&
			j.goes(&sc.Frame, sc.Position) {
			low = at
		} else {
			high = middle
		}
	}
	// Only up to the end of a frame that may go: damaged ones behind it may be young, and whole on
	// other replicas.
	j.found = agePoint{offset: j.header.BaseOffset, segment: j.header.Segment, position: low}
	for sc.SeekMark(low); !j.found.fresh && sc.Next(); {
		switch h := &sc.Frame; {
		case h.Kind == format.FrameWriteMark:
			low = sc.Position
		case !format.FrameIndexed(h.Kind):
		case j.goes(h, sc.Position):
			j.found.offset, j.found.position = h.Next(), low
		default:
			j.found.time, j.found.fresh = h.AppendTime, true
		}
	}
	if j.err = sc.Err(); j.err == nil && sc.Window.Unreadable > 0 {
		j.err = sc.Window.Err // what the device does not give now may be young
	}
}

// Done has the log take the outcome at its next look, which is due.
func (j *ageLook) Done() {
	s, g := j.retention, j.segment
	l := g.log
	s.looks--
	g.looking = false
	if g.readers--; g.removing {
		s.removals.unused(g)
		return
	}
	if j.err != nil || l.state == logDropped || j.start < 0 && j.first == 0 {
		return // damage is told by who reads the records; they are kept
	}
	if g.appendFirst == 0 {
		g.appendFirst = j.first
	}
	if j.start >= 0 && l.options == j.options && l.state == logServing {
		a := &l.retention.aged
		*a = j.found
		a.ignoresHold = j.before == 0
		if a.offset = max(a.offset, j.start); !a.fresh && a.offset < j.end.NextOffset {
			if !s.endsOld(g) {
				return // until the next interval
			}
			a.offset = j.end.NextOffset
		}
	}
	l.retention.at = 0
	s.logs.activate(l)
}

// endsOld says of a segment whose last frames are damaged that they are too old, by the first later
// time that is known.
func (s *retention) endsOld(g *segment) bool {
	l, at := g.log, g.appendLast
	for _, later := range l.segments[slices.Index(l.segments, g)+1:] {
		if at = cmp.Or(at, later.appendFirst); at == 0 && !later.empty() {
			s.lookForAge(later, -1, 0)
		}
	}
	return at != 0 && l.options.RetentionNanos >= 0 && s.age(at) > l.options.RetentionNanos
}

var _ core.Job = (*ageLook)(nil)
