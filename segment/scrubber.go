package segment

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/scrub"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

const (
	// scrubRangeBytes is about how much one job reads.
	scrubRangeBytes = 1 << 20
	// scrubLogsMax bounds how many logs one Tick looks at for the next segment.
	scrubLogsMax = 64
	// scrubBytesPerSecondMin is the lowest automatic rate of all shards together.
	scrubBytesPerSecondMin = 8 << 20
	// scrubCountNanos is how often a pass adjusts the automatic rate to the stored bytes.
	scrubCountNanos = 3600e9
)

// scrubber rereads the sealed data of a store's logs to find corruption, at a limited rate. A pass
// visits the logs in ID order and then the journal, and passes start at least ScrubNanos apart. Logs requested with
// Verify go first. The scrubber costs nothing between passes, and its position survives a restart
// (scrub_position.go).
//
// Invariants: passStart != 0 during a pass; the scrubber counts as a reader of current; requested
// lists the logs to verify in request order.
type scrubber struct {
	*environment
	jobs     *jobQueue
	logs     *logLists
	removals *removals
	indexes  *indexLoader

	ids       []core.PartitionID // all logs, in order; dropped ones are removed lazily
	requested []core.PartitionID

	pass          scrubCursor
	passStart     int64 // wall clock
	readsFrom     int64 // monotonic; staggered, so that the shards don't all read at the same moments
	passBytesLeft int64 // estimated bytes left of those sealed when the pass began
	storedBytes   int64 // sealed at countedAt
	countedAt     int64 // monotonic
	lastPassStart int64 // wall clock at the start of the last completed pass, or 0

	request scrubCursor
	journal journalScrub

	current   *segment
	end       format.SealedPoint // where scrubbing of current stops
	from      format.SealedPoint // start of the next range; zero for the first frame
	cursor    *scrubCursor       // pass or request, whichever has selected current
	running   bool
	detaching bool  // release current after the running range
	failedAt  int64 // monotonic; when the range first had a read error, or 0
	retryAt   int64 // monotonic
	budget    scrub.Budget
	job       scrub.Job // the running range; its buffers are reused for the whole pass

	savedAt  int64 // monotonic
	saveBusy bool
	saved    savedCorruption
}

// scrubCursor is a position in the scrubber's walk over logs and segments.
type scrubCursor struct {
	id     core.PartitionID // the current log
	index  core.Index       // segments that start below this index have been read
	limit  core.Index       // segments that start at or above it are left to the next pass; 0 until one is selected
	began  int64            // wall clock when this log was started, or 0
	failed bool             // one of its segments could not be read
}

// sealedBytes returns how many of a log's bytes the scrubber reads.
func (l *Log) sealedBytes() (n int64) {
	for _, g := range l.segments {
		if end, ok := l.scrubEnd(g); ok {
			n += end.Position - format.FileHeaderBytes
		}
	}
	return n
}

// scrubEnd returns how far a segment may be scrubbed. Unsynced data may still change.
func (l *Log) scrubEnd(g *segment) (format.SealedPoint, bool) {
	end := g.end()
	if g == l.active() || g.lastIndex > l.sealed.Index {
		if l.sealed.Segment != g.header.Segment {
			return end, false
		}
		end = l.sealed
	}
	return end, !g.removing && !g.empty() && end.Position > format.FileHeaderBytes
}

// bytesLeft estimates the bytes that the current pass has yet to read.
func (c *scrubber) bytesLeft() int64 {
	if c.passStart == 0 {
		return 0
	}
	return max(c.passBytesLeft, 0)
}

func (c *scrubber) countStored() {
	c.storedBytes, c.countedAt = 0, c.mono
	for _, l := range c.logs.byID {
		c.storedBytes += l.sealedBytes()
	}
}

// bytesPerSecond returns the shard's rate limit. The automatic one reads the stored data in three quarters
// of the interval, which leaves time for new data. An interval below the default doesn't raise it, or the
// scrubber could take the whole disk.
func (c *scrubber) bytesPerSecond() int64 {
	if rate := c.options.ScrubBytesPerSecond; rate > 0 {
		return rate
	}
	seconds := max(c.options.ScrubNanos, scrubNanosDefault) / 1e9
	return max(c.storedBytes/(seconds*3/4), scrubBytesPerSecondMin/int64(c.dataDir.Shards()))
}

// tick starts scrubbing the next range, if there is one and the rate limit allows it.
func (c *scrubber) tick() {
	c.saveCorruption()
	c.rescanRemembered()
	c.retryUnreadable()
	c.checkSuspects()
	if c.running || c.stopping {
		return
	}
	if c.current != nil && (c.current.removing || c.current.log.state == logDropped) {
		c.release() // its removal waits for this reader
	}
	if c.current == nil && len(c.requested) == 0 && c.passStart == 0 && len(c.journal.left) == 0 && !c.maybeStartPass() {
		if c.job.OnDone != nil {
			c.job = scrub.Job{}
		}
		return
	}
	if c.mono < c.retryAt {
		return
	}
	if c.mono-c.countedAt >= scrubCountNanos {
		c.countStored()
	}
	c.budget.BytesPerSecond, c.budget.RangeBytes = c.bytesPerSecond(), scrubRangeBytes
	if c.mono < c.readsFrom && len(c.requested) == 0 || c.budget.Take(c.mono) == 0 {
		return
	}
	for range scrubLogsMax {
		if c.current == nil && len(c.requested) == 0 && len(c.journal.left) > 0 {
			c.scrubJournalRange()
			return
		}
		if c.current != nil || c.selectNext() {
			c.scrubNextRange()
			return
		}
		if len(c.requested) == 0 && c.passStart == 0 && len(c.journal.left) == 0 {
			return
		}
	}
}

// maybeStartPass starts a pass if one is due, or if the clock has gone backward.
func (c *scrubber) maybeStartPass() bool {
	wait := c.options.ScrubNanos
	if wait < 0 || len(c.ids) == 0 ||
		c.lastPassStart != 0 && c.wall >= c.lastPassStart && c.wall-c.lastPassStart < wait {
		return false
	}
	c.countStored()
	c.pass, c.passStart, c.passBytesLeft = scrubCursor{}, c.wall, c.storedBytes
	interval := scrubRangeBytes * 1e9 / c.bytesPerSecond()
	c.readsFrom = c.mono + interval/int64(c.dataDir.Shards())*int64(c.shard)
	return true
}

// selectNext selects the next segment to read. It returns false when a log or the pass has ended,
// and may then be called again.
func (c *scrubber) selectNext() bool {
	if len(c.requested) > 0 {
		l := c.logs.byID[c.requested[0]]
		if l != nil && c.selectSegment(l, &c.request) {
			return true
		}
		if l != nil {
			l.scrub.requested, l.scrub.confirms = false, false
			c.finishLog(l, &c.request)
			c.rescanLater(l)
		}
		c.requested = c.requested[1:]
		c.request = scrubCursor{}
		return false
	}
	if c.passStart == 0 {
		return false
	}
	i, _ := slices.BinarySearch(c.ids, c.pass.id)
	if i == len(c.ids) {
		c.lastPassStart, c.passStart, c.pass = c.passStart, 0, scrubCursor{}
		c.stats.ScrubPasses++
		c.requestJournal()
		c.save(true)
		return false
	}
	l := c.logs.byID[c.ids[i]]
	if l == nil {
		c.ids = slices.Delete(c.ids, i, i+1)
		return false
	}
	if c.pass.id != l.id.Partition {
		c.pass = scrubCursor{id: l.id.Partition}
	}
	if c.selectSegment(l, &c.pass) {
		return true
	}
	c.finishLog(l, &c.pass)
	c.pass = scrubCursor{id: l.id.Partition + 1}
	return false
}

// selectSegment selects a log's next segment after the given position. The position stays valid
// across compaction, because a compacted segment has the base index of the first segment that it
// replaces.
func (c *scrubber) selectSegment(l *Log, at *scrubCursor) bool {
	at.began = cmp.Or(at.began, c.wall)
	at.limit = cmp.Or(at.limit, l.index+1) // the log may grow faster than it is scrubbed
	for _, g := range l.segments {
		if g.header.BaseIndex < at.index || g.header.BaseIndex >= at.limit {
			continue
		}
		if end, ok := l.scrubEnd(g); ok {
			c.current, c.cursor, c.end, c.from = g, at, end, format.SealedPoint{}
			at.index = g.header.BaseIndex + 1
			g.readers++
			return true
		}
	}
	return false
}

// finishLog records that a log's last segment has been read.
func (c *scrubber) finishLog(l *Log, at *scrubCursor) {
	c.checkFirstSegment(l)
	if !at.failed {
		l.scrub.at = max(l.scrub.at, at.began)
		if at == &c.request { // a resumed pass may have skipped some segments
			l.scrub.remembered = nil
		}
	}
}

// checkFirstSegment reports the records between the log start and the first segment as missing, unless
// they may have been offloaded. Pending trims count, because a crash can make a replica forget that a
// trim was committed.
func (c *scrubber) checkFirstSegment(l *Log) {
	if len(l.segments) == 0 || l.manifest() != nil {
		return
	}
	start, _ := l.startAt(l.index)
	gap := CorruptRange{Start: start, Next: l.firstStored(), Cause: fs.ErrNotExist}
	if gap.Start < gap.Next && c.recordCorruption(l, gap, msgMissingRecords) {
		c.stats.ScrubRecords++
	}
}

// scrubNextRange submits the next part of the current segment to a worker.
func (c *scrubber) scrubNextRange() {
	j := &c.job
	j.Reset()
	c.prepareJob(j, c.current, c.end)
	j.From, j.BytesMax = c.from, scrubRangeBytes
	if j.OnDone == nil {
		j.OnDone = c.rangeDone
	}
	c.running = c.ports.Workers.Submit(j)
}

// prepareJob describes a segment to a job.
func (c *scrubber) prepareJob(j *scrub.Job, g *segment, end format.SealedPoint) {
	j.Files, j.Path, j.Header, j.End = c.workerFS.scrubbing, g.path, g.header, end
	if j.Indexed = g != g.log.active(); !j.Indexed && g.index != nil {
		j.Anchors = slices.Grow(j.Anchors, len(g.index.Entries))
		for i := range g.index.Entries {
			j.Anchors = append(j.Anchors, g.index.Entries[i].Position)
		}
	}
}

// add includes a log in the scrubber's passes. IDs may be added in any order, and more than once if
// a replica leaves this node and comes back.
func (c *scrubber) add(id core.PartitionID) {
	if i, known := slices.BinarySearch(c.ids, id); !known {
		c.ids = slices.Insert(c.ids, i, id)
	}
}

// detach releases a segment that is about to be truncated or replaced. The scrubber could otherwise
// hold it for minutes.
func (c *scrubber) detach(g *segment) {
	if c.current != g {
		return
	}
	if c.detaching = true; !c.running {
		c.release()
	}
}

// release stops reading the current segment, so that it can be removed.
func (c *scrubber) release() {
	g := c.current
	c.current, c.detaching, c.failedAt = nil, false, 0
	c.removals.unpin(g)
}

// rangeDone handles the result of a range.
func (c *scrubber) rangeDone(j *scrub.Job) {
	g := c.current
	c.running = false
	c.budget.Spend(j.BytesRead)
	c.stats.ScrubBytes += uint64(max(j.BytesRead, 0))
	gone := g.removing || g.log.state == logDropped
	if !gone {
		c.reportHeader(g.log, j)
	}
	retries := !gone && c.retriesRange(g, j)
	if !retries {
		if c.cursor == &c.pass {
			c.passBytesLeft -= j.BytesRead
		}
		if !gone {
			c.reportFindings(g, j)
		}
		c.from, c.failedAt = j.Next, 0
	}
	if j.Finished && !retries || c.detaching || gone || c.stopping {
		c.release()
	}
	c.save(false)
}

// retriesRange reports whether a range is read again, because its read errors may be brief. Listing it would start a
// repair, and an operator's scrub would let readers skip it.
func (c *scrubber) retriesRange(g *segment, j *scrub.Job) bool {
	i := slices.IndexFunc(j.Holes, g.isUnconfirmed)
	if i < 0 {
		return false
	}
	if c.failedAt = cmp.Or(c.failedAt, max(c.mono, 1)); c.mono-c.failedAt >= suspect.ConfirmNanos {
		return false
	}
	_ = c.readFailed(j.Path, j.Holes[i].Cause)
	// A scan can take hundreds of failed reads, so there is one retry for brief errors, and one at the end.
	if c.retryAt = c.failedAt + suspect.RereadNanos; c.retryAt <= c.mono {
		c.retryAt = c.failedAt + suspect.ConfirmNanos
	}
	return true
}

// reportHeader reports a corrupt header, which the job has tried to rewrite.
func (c *scrubber) reportHeader(l *Log, j *scrub.Job) {
	if j.HeaderErr == nil {
		return
	}
	if errors.As(j.HeaderErr, new(*format.BlockError)) && j.HeaderRepaired {
		c.log.Warn("the scrubber cannot read a segment's header; writing a new one", "file", j.Path, "error", j.HeaderErr)
	} else if c.recordHarmlessCorruption(l, j.Path, 0, j.HeaderErr, msgCorruptHeader) {
		c.stats.ScrubFiles++
	}
	if j.HeaderRepaired {
		l.clearHarmlessCorruption(j.Path)
	}
}

// reportFindings reports corruption and schedules a rebuild of corrupt index and state files.
func (c *scrubber) reportFindings(g *segment, j *scrub.Job) {
	l := g.log
	if len(j.Holes) == 0 && j.Err == nil {
		l.clearUnreadable(j.Path, j.From.Index+1, j.Next.Index+1)
		g.forgetBadSectors(j.From.Index+1, j.Next.Index+1)
	}
	if j.BadSector && l.scrub.confirms {
		g.badSectors = g.badSectors.With(format.NewBadSectors(suspect.Declare(), slices.Concat(j.Holes, j.Unused)))
	}
	var check format.SectorCheck
	holes := j.Holes
	if check.Add(holes, j.Unreadable); check.Wide() && !l.scrub.confirms {
		c.recordOutage(l, j.Path, slices.DeleteFunc(slices.Clone(holes), func(h format.Hole) bool { return !g.isUnconfirmed(h) }))
		holes = slices.DeleteFunc(slices.Clone(holes), g.isUnconfirmed)
	}
	added, records := c.recordHoles(l, j.Path, holes, msgCorruptSegment)
	c.stats.ScrubRecords += uint64(records)
	c.stats.ScrubFiles += uint64(added - records)
	switch {
	case j.Err == nil:
	case errors.Is(j.Err, fs.ErrNotExist):
		if c.recordCorruption(l, CorruptRange{Start: g.header.BaseOffset, Next: c.end.NextOffset,
			IndexFirst: g.header.BaseIndex,
			IndexNext:  c.end.Index + 1, File: j.Path, Cause: j.Err}, msgCorruptSegment) {
			c.stats.ScrubRecords++
		}
	case errors.Is(j.Err, format.ErrFileForeign) || errors.Is(j.Err, format.ErrFrameUnknown):
		if c.recordHarmlessCorruption(l, j.Path, 0, j.Err, msgCorruptSegment) {
			c.stats.ScrubFiles++
		}
	default: // an error such as running out of descriptors does not indicate corruption
		c.cursor.failed = true
		c.log.Warn("the scrubber cannot read a segment file; will retry on its next pass", "file", j.Path, "error", j.Err)
	}
	if j.IndexErr != nil {
		if c.reportDerivedFile(l, g.stem()+format.IndexExtension, j.IndexErr, msgCorruptIndex) {
			c.stats.ScrubIndexes++
		}
		if g.readers == 1 && g.indexJob == nil && g != l.active() {
			// The only reader is the scrubber.
			c.indexes.drop(g)
			c.indexes.load(g, indexRebuildWaiter{&c.readFailures.indexes, g})
		}
	}
	if j.StateErr != nil {
		if c.reportDerivedFile(l, g.stem()+format.StateExtension, j.StateErr, msgCorruptState) {
			c.stats.ScrubStates++
		}
		// Retention must not rely on the corrupt state file, so schedule a new one.
		g.statePoint, g.stateVerified = 0, false
		l.states.bytes = max(l.states.bytes, c.options.StateBytes)
		c.logs.activate(l)
	}
}

// reportDerivedFile logs why an index or state file is about to be written again, and reports whether that is newly
// found corruption. A file that can't be read may be intact.
func (c *scrubber) reportDerivedFile(l *Log, file string, cause error, msgCorrupt string) (isNew bool) {
	if isFileError(cause) {
		c.log.Warn("the scrubber cannot read an index or state file; writing a new one", "file", file, "error", cause)
		return false
	}
	return c.recordHarmlessCorruption(l, file, 0, cause, msgCorrupt)
}

// indexRebuildWaiter clears an index's recorded corruption once its file has been rebuilt.
type indexRebuildWaiter struct {
	suspects *suspect.Table[*segment]
	segment  *segment
}

func (w indexRebuildWaiter) indexLoaded(err error) {
	if err == nil && !w.suspects.Has(w.segment) {
		w.segment.log.clearHarmlessCorruption(w.segment.stem() + format.IndexExtension)
	}
}
