package segment

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/compact"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// compactDirtyPercent is how much of a log's sealed bytes must be new to
	// compaction before a pass is worth rewriting the rest.
	compactDirtyPercent = 50
	// compactMapBytes bounds the memory for the keys of a pass; a shard runs one at a time.
	compactMapBytes = 32 << 20
)

// compactor runs the compactions of a store's logs, one at a time: a pass on a
// worker, then its outputs swapped in one after the other, each durable before
// the next.
type compactor struct {
	*environment
	jobs     *jobQueue
	space    *freeSpace
	logs     *logLists
	tails    *tails
	removals *removals

	next      int // where the round over the active logs goes on
	running   bool
	compacted *Log
	job       *compact.Pass
	waiting   bool // no worker had room for the job
	stop      atomic.Bool
	swaps     []*compact.Output // of the pass that has ended, still to be swapped in
}

// tick starts a pass when there is none and a log has enough for one.
func (c *compactor) tick(looks int) {
	c.stop.Store(c.stopping)
	if c.waiting {
		c.waiting = !c.ports.Workers.Submit(c.job)
		return
	}
	if c.running || c.stopping {
		return
	}
	for n := min(len(c.logs.active), looks); n > 0; n-- {
		if c.next++; c.next >= len(c.logs.active) {
			c.next = 0
		}
		l := c.logs.active[c.next]
		if l.state != logServing || c.mono < l.compaction.at {
			continue
		}
		if c.full && c.reclaim(l) || !c.full && l.options.Compact && c.start(l) {
			return
		}
	}
}

// reclaim begins to write a log's first segment again without what lies before the log
// start, when the disk is full and that gives back at least as much as it takes for a moment.
// Else a segment waits until all of it may go.
func (c *compactor) reclaim(l *Log) bool {
	if len(l.segments) < 2 || !l.restorable(0) {
		return false
	}
	g := l.segments[0]
	if g.removing || g.lastIndex > l.sealed.Index || l.start <= g.header.BaseOffset ||
		l.start >= g.next {
		return false
	}
	gone := int64(float64(g.bytes()) * float64(l.start-g.header.BaseOffset) /
		float64(g.next-g.header.BaseOffset))
	if stays := g.bytes() - gone; gone < endTrimmedBytesMin || stays > gone ||
		2*stays > c.space.free {
		return false
	}
	c.begin(l, &compact.Pass{Segments: []compact.Segment{{Header: g.header, End: g.end()}},
		TrimOnly: true})
	return true
}

// compactable are the segments that a pass may touch: sealed, below the points
// of two valid states, so that no recovery replays what compaction changed.
func (l *Log) compactable() []compact.Segment {
	states, n := 0, 0
	for i := len(l.segments) - 1; i >= 0; i-- {
		if g := l.segments[i]; g.statePoint != 0 && g.stateVerified {
			if states++; states == 2 {
				n = i
				break
			}
		}
	}
	var segments []compact.Segment
	for _, g := range l.segments[:n] {
		if g.lastIndex > l.sealed.Index || g.removing {
			break
		}
		segments = append(segments, compact.Segment{Header: g.header, End: g.end()})
	}
	return segments
}

// start begins a pass over a log when it is worth it.
func (c *compactor) start(l *Log) bool {
	segments := c.withoutYoung(l, l.compactable())
	keepState := c.ports.Level != nil && c.ports.Level() < core.LevelSafeguards
	dirty, all := compact.DirtyBytes(segments, keepState)
	points := compact.CleanPoints(segments)
	droppable := points.Droppable(c.steady.At(c.mono), l.options.TombstoneNanos)
	worth := dirty > 0 && dirty*100 >= all*compactDirtyPercent ||
		droppable > l.compaction.dropped || c.overdue(l, l.segments[:len(segments)], points.Next())
	if !worth {
		return false
	}
	l.compaction.dropped = droppable
	job := &compact.Pass{Segments: segments, MapBytes: compactMapBytes, KeepState: keepState,
		TombstoneRetention: l.options.TombstoneNanos}
	if lag := l.options.CompactLagMinNanos; lag > 0 {
		clock, mono := c.steady.Clone(), c.mono
		job.Young = func(appendTime int64) bool { return clock.Age(appendTime, mono) < lag }
	}
	c.begin(l, job)
	return true
}

// withoutYoung cuts off the segments that are known to be within the minimum compaction lag, so
// that they do not cause passes with nothing to do. The pass itself checks every frame.
func (c *compactor) withoutYoung(l *Log, segments []compact.Segment) []compact.Segment {
	lag := l.options.CompactLagMinNanos
	for i, g := range l.segments[:len(segments)] {
		if lag > 0 && g.header.ReplacesNext == 0 && g.appendLast != 0 && c.age(g.appendLast) < lag {
			return segments[:i]
		}
	}
	return segments
}

// overdue reports whether the segments hold records above clean that are close to the compaction
// deadline. Records of unknown age are assumed to be.
func (c *compactor) overdue(l *Log, segments []*segment, clean core.Offset) bool {
	o := &l.options
	return o.hasCompactionDeadline() && slices.ContainsFunc(segments, func(g *segment) bool {
		return g.next > clean && (g.appendFirst == 0 ||
			c.age(g.appendFirst) >= o.CompactLagMaxNanos-o.SegmentNanos)
	})
}

// begin hands a pass over a log to a worker.
func (c *compactor) begin(l *Log, job *compact.Pass) {
	l.compaction.at = c.mono + c.options.CompactNanos
	job.Files, job.Clock, job.Dir, job.Salt = c.ports.FS, c.steady.Clock(c.ports.Clock), l.id.dir(),
		c.folder.Salt()
	job.LogStart, job.SegmentBytes, job.NumberNext = l.start, l.options.SegmentBytes, l.nextSegment
	job.Stopped, job.Ended = c.stop.Load, c.ended
	l.nextSegment += core.SegmentNumber(len(job.Segments))
	c.running, c.compacted, c.job = true, l, job
	c.waiting = !c.ports.Workers.Submit(job)
}

// ended takes a pass's outputs over.
func (c *compactor) ended(job *compact.Pass) {
	l := c.compacted
	c.stats.Compactions++
	c.stats.CompactRead += uint64(job.Stats.BytesRead)
	c.stats.CompactWritten += uint64(job.Stats.BytesWritten)
	if job.Err == nil {
		c.stats.CompactRemoved += uint64(job.Stats.RecordsRead - job.Stats.RecordsKept)
	}
	if job.Err != nil && !errors.Is(job.Err, compact.ErrStopped) {
		// a stop of the broker is no failure
		c.stats.CompactFailures++
		c.log.Warn("compaction failed; no data was changed", "log", l.id.String(), "error",
			job.Err)
	}
	for _, number := range job.Irregular {
		c.log.Warn("compaction skipped a corrupt segment and is keeping tombstones", "log",
			l.id.String(), "segment", number)
	}
	for _, g := range l.segments {
		if g.appendLast == 0 && job.Young != nil { // unknown since the broker started
			g.appendLast = job.AppendLast[g.header.Segment]
		}
	}
	c.swaps = job.Outputs
	c.swapNext()
}

// swapNext begins the swap of the next output, or ends the pass.
func (c *compactor) swapNext() {
	l := c.compacted
	if len(c.swaps) > 0 && l.state != logDropped && !c.stopping && l.replaced(c.swaps[0]) != nil {
		c.jobs.submit(&compactSwap{compactor: c, output: c.swaps[0]})
		return
	}
	// What is left is not swapped in: the log is gone, or retention was faster.
	c.discard(c.swaps)
	c.swaps, c.job, c.compacted, c.running = nil, nil, nil, false
}

func (c *compactor) discard(outputs []*compact.Output) {
	for _, o := range outputs {
		c.jobs.submit(&fileRemove{environment: c.environment,
			names: []string{o.Path() + format.NewSuffix, indexPath(o)}})
	}
}

func indexPath(o *compact.Output) string {
	return strings.TrimSuffix(o.Path(), format.LogExtension) + format.IndexExtension
}

// replaced finds the segments that an output stands for; nil when the log does
// not have all of them any more.
func (l *Log) replaced(o *compact.Output) []*segment {
	first := slices.IndexFunc(l.segments, func(g *segment) bool {
		return g.header.Segment == o.Replaces[0].Header.Segment
	})
	if first < 0 || first+len(o.Replaces) > len(l.segments) {
		return nil
	}
	run := l.segments[first : first+len(o.Replaces)]
	for i, g := range run {
		if g.header.Segment != o.Replaces[i].Header.Segment || g.removing {
			return nil
		}
	}
	return run
}

// compactSwap is the job that gives an output its name, durably.
type compactSwap struct {
	compactor *compactor
	output    *compact.Output
	err       error
}

// Run renames the file and syncs its folder.
func (j *compactSwap) Run() {
	j.err = j.output.Swap(j.compactor.ports.FS)
}

// Done puts the output in the place of what it replaces.
func (j *compactSwap) Done() {
	s, o := j.compactor, j.output
	c := s
	l := c.compacted
	run := l.replaced(o)
	if j.err != nil || l.state == logDropped || run == nil {
		// A rename whose folder could not be synced may or may not last: recovery
		// sorts it out by the headers. This process goes on with what it knows.
		if j.err != nil {
			s.log.Warn("cannot swap in a compacted segment", "log", l.id.String(), "error",
				j.err)
		}
		if j.err == nil && l.state != logDropped {
			s.jobs.submit(&fileRemove{environment: s.environment,
				names: []string{o.Path(), indexPath(o)},
				dir:   o.Dir})
		}
		s.discard(c.swaps[1:])
		c.swaps = nil
		s.swapNext()
		return
	}
	g := s.newSegment(l, o.Header.Segment, o.Header.BaseOffset, o.Header.BaseIndex, o.Header.Salt)
	g.header = o.Header
	g.position, g.allocated, g.lastIndex, g.next = o.End.Position, o.End.Position, o.End.Index,
		o.End.NextOffset
	g.index, g.indexUsed = o.Index, s.mono
	for l.chunks.len() > 0 && l.chunks.at(0).state == chunkSealed &&
		l.chunks.at(0).lastIndex <= o.End.Index {
		s.tails.dropFirst(l, l.chunks.at(0))
	}
	old := slices.Clone(run)
	at := slices.Index(l.segments, old[0])
	l.segments = slices.Replace(l.segments, at, at+len(old), g)
	for _, r := range old {
		s.removals.segment(r)
	}
	c.swaps = c.swaps[1:]
	s.swapNext()
}

// postponeCompaction lets no pass begin before a time, monotonic.
func (l *Log) postponeCompaction(until int64) { l.compaction.at = max(l.compaction.at, until) }
