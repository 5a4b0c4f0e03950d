package segment

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/compact"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// compactDirtyPercent is the percentage of a log's fsynced segment data that must be
	// uncompacted to start a pass. A pass also rewrites the compacted part, which is not worthwhile
	// for less.
	compactDirtyPercent = 50
	// This bounds the memory for the keys of a pass; a shard runs one at a time. A pass with less memory
	// compacts less of the log.
	compactMapBytesMax = 24 << 20
)

// compactor runs a store's compactions one at a time. A pass runs on a worker, and then its outputs
// are swapped in one by one, each durable before the next.
type compactor struct {
	*environment
	jobs     *jobQueue
	space    *freeSpace
	logs     *logLists
	tails    *tails
	removals *removals

	next    int // where the round-robin over the active logs resumes
	running bool
	target  *Log
	job     *compact.Pass
	waiting bool // the workers were too busy to accept the job
	stop    atomic.Bool
	swaps   []*compact.Output // outputs of the finished pass that remain to be swapped in
}

// tick starts a compaction pass if none is running and a log needs one. The visits argument limits
// how many logs it examines.
func (c *compactor) tick(visits int) {
	c.stop.Store(c.stopping)
	if c.waiting {
		c.waiting = !c.ports.Workers.Submit(c.job)
		return
	}
	if c.running || c.stopping {
		return
	}
	for n := min(len(c.logs.active), visits); n > 0; n-- {
		if c.next++; c.next >= len(c.logs.active) {
			c.next = 0
		}
		l := c.logs.active[c.next]
		if l.state != logServing || c.mono < l.compaction.at || l.compaction.paused {
			continue
		}
		if c.full && c.reclaim(l) || !c.full && l.options.Compact && c.maybeCompact(l) {
			return
		}
	}
}

// reclaim frees space on a full disk: it starts rewriting a log's first segment without the records
// before the log start. It does so only if the rewrite frees at least as much space as it
// temporarily needs. Otherwise the segment stays until all of it can be removed.
func (c *compactor) reclaim(l *Log) bool {
	if len(l.segments) < 2 || !l.restorable(0) {
		return false
	}
	g := l.segments[0]
	if g.removing || g.lastIndex > l.sealed.Index || l.start <= g.header.BaseOffset ||
		l.start >= g.next {
		return false
	}
	trimmed := int64(float64(g.bytes()) * float64(l.start-g.header.BaseOffset) /
		float64(g.next-g.header.BaseOffset))
	if live := g.bytes() - trimmed; trimmed < rollTrimmedBytesMin || live > trimmed ||
		2*live > c.space.free {
		return false
	}
	var all []compact.Segment
	for _, g := range l.segments {
		all = append(all, g.compactionInput())
	}
	c.submitPass(l, &compact.Pass{Segments: all[:1], TrimOnly: true, TrimHistory: compact.CleanPoints(all)})
	return true
}

// compactable returns the segments that a compaction pass may rewrite. Each must be fully fsynced,
// and at least two later segments must have a valid state file. Recovery replays the log from a
// state file, so it then never replays compacted data. The segments must also be below the stable
// offset, so that no open transaction has a batch in them.
func (l *Log) compactable() []compact.Segment {
	states, n := 0, 0
	for i := len(l.segments) - 1; i >= 0; i-- {
		if l.segments[i].hasVerifiedState() {
			if states++; states == 2 {
				n = i
				break
			}
		}
	}
	var segments []compact.Segment
	recent, stable := l.transactions()
	for _, g := range l.segments[:n] {
		if g.lastIndex > l.sealed.Index || g.removing || recent != nil && g.next > stable {
			break
		}
		segments = append(segments, g.compactionInput())
	}
	return segments
}

func (g *segment) compactionInput() compact.Segment {
	return compact.Segment{Header: g.header, End: g.end(), BadSectors: g.badSectors}
}

// compactionBounds returns the bounds of one of the log's segments.
func (l *Log) compactionBounds(g *segment) format.CompactionBounds {
	from := []compact.Segment{{Header: g.header, End: g.end()}}
	for _, later := range l.segments {
		if later.header.BaseIndex > g.header.BaseIndex && later.header.Bounds.Applied > g.header.Bounds.Applied {
			from = append(from, compact.Segment{Header: later.header, End: later.end()})
		}
	}
	return compact.Bounds(from)
}

// IsCompacted reports whether the log's settings ask for compaction.
func (l *Log) IsCompacted() bool { return l.options.Compact }

// maybeCompact starts a pass if enough of the log is uncompacted, tombstones have expired or the
// compaction deadline is near. It reports whether it did.
func (c *compactor) maybeCompact(l *Log) bool {
	segments := c.withoutRecent(l, l.onlyUploaded(l.compactable()))
	dirty, all := compact.DirtyBytes(segments)
	points := compact.CleanPoints(segments)
	droppable := points.Droppable(c.steady.At(c.mono), l.tombstoneNanos())
	worth := dirty > 0 && dirty*100 >= all*compactDirtyPercent ||
		droppable > l.compaction.dropped || c.overdue(l, l.segments[:len(segments)], points.Next())
	if !worth {
		return false
	}
	l.compaction.dropped = droppable
	job := &compact.Pass{Segments: segments, MapBytes: c.reserveKeys(), TombstoneRetention: l.tombstoneNanos()}
	if lag := l.options.CompactLagMinNanos; lag > 0 {
		clock, mono := c.steady.Clone(), c.mono
		job.TooRecent = func(appendTime int64) bool { return clock.Age(appendTime, mono) < lag }
	}
	c.submitPass(l, job)
	return true
}

// reserveKeys reserves memory for the largest key table that fits, and returns its size.
// While the table doubles, it needs half as much again.
func (c *compactor) reserveKeys() int64 {
	budget, bytes := &c.options.CompactionMemory, compactMapBytesMax
	for bytes/2*3 > budget.Limit() {
		bytes /= 2
	}
	budget.Set(bytes / 2 * 3)
	return int64(bytes)
}

// withoutRecent returns the segments before the first one that is known to be newer than the
// minimum compaction lag. Such recent segments would cause passes with nothing to do. The pass
// itself still checks the age of every frame.
func (c *compactor) withoutRecent(l *Log, segments []compact.Segment) []compact.Segment {
	lag := l.options.CompactLagMinNanos
	for i, g := range l.segments[:len(segments)] {
		if lag > 0 && g.header.ReplacesNext == 0 && g.appendLast != 0 && c.age(g.appendLast) < lag {
			return segments[:i]
		}
	}
	return segments
}

// overdue reports whether the segments hold uncompacted records that are close to the compaction
// deadline. The clean argument is the offset of the first uncompacted record. Records of unknown
// age count as overdue.
func (c *compactor) overdue(l *Log, segments []*segment, clean core.Offset) bool {
	o := &l.options
	return o.hasCompactionDeadline() && slices.ContainsFunc(segments, func(g *segment) bool {
		return g.next > clean && (g.appendFirst == 0 ||
			c.age(g.appendFirst) >= o.CompactLagMaxNanos-o.SegmentNanos)
	})
}

// submitPass submits a pass over a log to a worker.
func (c *compactor) submitPass(l *Log, job *compact.Pass) {
	l.compaction.at = c.mono + c.options.CompactNanos
	job.Files, job.Clock, job.Dir, job.Salt = c.workerFS.compaction, c.steady.Clock(c.ports.Clock), l.id.dir(),
		c.dataDir.Salt()
	job.LogStart, job.SegmentBytes, job.NumberNext = l.start, l.options.SegmentBytes, l.nextSegment
	job.IndexNext = l.segments[len(job.Segments)].header.BaseIndex // no pass includes the active segment
	job.Leftovers = l.compaction.leftovers
	job.Stopped, job.OnDone, job.Decompress = c.stop.Load, c.passDone, c.options.Decompress
	if recent, _ := l.transactions(); recent != nil {
		job.Transactions = &compact.Transactions{Aborted: slices.Clone(recent.Set().Ranges()),
			CompleteFrom: recent.CompleteFrom(), KeepAborts: c.mayBeCopied(l)}
	}
	l.nextSegment += core.SegmentNumber(len(job.Segments))
	c.running, c.target, c.job = true, l, job
	c.waiting = !c.ports.Workers.Submit(job)
}

// copyPauseMax is the longest time between two pieces of a copy of a compacted log.
const copyPauseMax = int64(2 * time.Minute)

// MayResumeCopy reports whether a copy of the log may continue after a pause of some nanoseconds. After
// a long pause, it may have aborted batches whose markers the leader has since dropped.
func (l *Log) MayResumeCopy(pause int64) bool { return !l.options.Compact || pause < copyPauseMax }

// mayBeCopied reports whether another replica may be in the middle of copying a log.
func (c *compactor) mayBeCopied(l *Log) bool {
	l.compaction.copiedAt = cmp.Or(l.compaction.copiedAt, c.mono) // a copy may have begun before the log was opened
	return l.replica != nil && c.mono-l.compaction.copiedAt <= 2*copyPauseMax
}

// passDone handles a finished pass and starts swapping in its outputs.
func (c *compactor) passDone(job *compact.Pass) {
	l := c.target
	c.stats.Compactions++
	c.stats.CompactRead += uint64(job.Stats.BytesRead)
	c.stats.CompactWritten += uint64(job.Stats.BytesWritten)
	if job.Err == nil {
		c.stats.CompactRemoved += uint64(job.Stats.RecordsRead - job.Stats.RecordsKept)
	}
	// Retention and the deletion of a topic remove segments without waiting for a pass.
	overtaken := l.state == logDropped || len(job.Segments) > 0 && l.segmentByNumber(job.Segments[0].Header.Segment) == nil
	if job.Err != nil && !errors.Is(job.Err, compact.ErrStopped) && !(overtaken && errors.Is(job.Err, fs.ErrNotExist)) {
		// A broker shutdown is not a failure.
		c.stats.CompactFailures++
		c.log.Warn("compaction failed; no data was changed", "log", l.id.String(), "error",
			job.Err)
	}
	if g := l.segmentByNumber(job.Unreadable); g != nil && !overtaken && errors.Is(job.Err, format.ErrUnreadable) {
		c.suspectError(g, g.header.BaseOffset, job.Err) // later passes skip the segment if it has a bad sector
		_ = c.readFailed(g.path, job.Err)
	}
	if job.StartedOver {
		c.log.Warn("compaction starts over, because an earlier pass skipped part of this partition", "log", l.id.String())
	}
	if overtaken || job.Err != nil || job.StartedOver {
		l.compaction.dropped = 0 // so that expired tombstones cause another pass
	}
	l.compaction.leftovers = job.Leftovers
	for _, number := range job.Skipped {
		c.log.Warn("compaction skipped a corrupt segment, and will not remove tombstones from this partition while the segment exists", "log",
			l.id.String(), "segment", number)
	}
	for _, g := range l.segments {
		if g.appendLast == 0 && job.TooRecent != nil { // unknown since the broker started
			g.appendLast = job.AppendLast[g.header.Segment]
		}
	}
	c.swaps = job.Outputs
	c.swapNext()
}

// swapNext begins the swap of the next output, or ends the pass.
func (c *compactor) swapNext() {
	l := c.target
	if len(c.swaps) > 0 && l.state != logDropped && !c.stopping && l.replacedBy(c.swaps[0]) != nil {
		o := c.swaps[0]
		c.jobs.submit(&funcJob{run: func() error { return o.Swap(c.workerFS.compaction) }, done: c.swapped})
		return
	}
	// Remaining outputs are discarded: the log is gone, or retention removed the inputs first.
	c.discard(c.swaps)
	c.swaps, c.job, c.target, c.running = nil, nil, nil, false
	c.options.CompactionMemory.Set(0)
}

func (c *compactor) discard(outputs []*compact.Output) {
	for _, o := range outputs {
		c.removals.removeLogFiles(c.target, "", o.Path()+format.TempSuffix, o.IndexPath())
	}
}

// replacedBy returns the segments that an output replaces, or nil if any of them is gone.
func (l *Log) replacedBy(o *compact.Output) []*segment {
	first := slices.Index(l.segments, l.segmentByNumber(o.Replaces[0].Header.Segment))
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

// swapped replaces the input segments with the next output, once that has its final name.
func (c *compactor) swapped(err error) {
	l, o := c.target, c.swaps[0]
	run := l.replacedBy(o)
	if err != nil || l.state == logDropped || run == nil {
		// The output may have its final name even after an error. Recovery would then use it instead
		// of its inputs, which this process keeps using. No pass may replace them until it is gone.
		if err != nil {
			c.log.Warn("cannot swap in a compacted segment", "log", l.id.String(), "error",
				err)
		}
		if l.state != logDropped {
			l.compaction.leftovers = []string{o.Path() + format.TempSuffix, o.Path(), o.IndexPath()}
			l.compaction.dropped = 0
			c.removals.removeLogFiles(l, o.Dir, l.compaction.leftovers...)
		}
		c.discard(c.swaps[1:])
		c.swaps = nil
		c.swapNext()
		return
	}
	g := c.newSegment(l, o.Header.Segment, o.Header.BaseOffset, o.Header.BaseIndex, o.Header.Salt)
	g.header = o.Header
	g.position, g.allocated, g.lastIndex, g.next = o.End.Position, o.End.Position, o.End.Index,
		o.End.NextOffset
	g.index, g.indexUsed = o.Index, c.mono
	for l.chunks.len() > 0 && l.chunks.at(0).state == chunkSealed &&
		l.chunks.at(0).lastIndex <= o.End.Index {
		c.tails.dropFirst(l, l.chunks.at(0))
	}
	l.compaction.swaps++
	old := slices.Clone(run)
	at := slices.Index(l.segments, old[0])
	l.segments = slices.Replace(l.segments, at, at+len(old), g)
	for _, r := range old {
		c.removals.removeSegment(r)
	}
	c.swaps = c.swaps[1:]
	c.swapNext()
}

// postponeCompaction prevents a pass from starting before a monotonic time.
func (l *Log) postponeCompaction(until int64) { l.compaction.at = max(l.compaction.at, until) }

// PauseCompaction keeps new compaction passes over a log from starting until ResumeCompaction. It
// reports whether no pass is running. From then on, the log's records stay as they are.
func (s *Store) PauseCompaction(l *Log) (idle bool) {
	l.compaction.paused = true
	return s.compactor.target != l
}

// ResumeCompaction undoes PauseCompaction.
func (l *Log) ResumeCompaction() { l.compaction.paused = false }
