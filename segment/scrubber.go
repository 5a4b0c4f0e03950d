package segment

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/scrub"
)

const (
	// scrubStretchBytes is about how much one job reads.
	scrubStretchBytes = 1 << 20
	// scrubLogsMax bounds how many logs one Tick looks at for the next segment.
	scrubLogsMax = 64
)

// scrubber reads what is sealed of all logs of a store again, within a budget of
// bytes per second: in passes over the logs by ascending id, which begin at least
// ScrubNanos apart, and before that the logs that somebody asked for. Between
// passes it costs nothing. Where a pass is, survives a restart (scrub_place.go).
//
// Invariants: passBegan != 0 while a pass is under way; current is held as a
// reader; asked holds the logs that are to be verified, in the order in which they came.
type scrubber struct {
	*environment
	jobs     *jobQueue
	logs     *logLists
	removals *removals
	indexes  *indexes

	ids   []core.PartitionID // of all logs, ascending from Start on; dropped ones leave when met
	asked []core.PartitionID

	pass       scrubCursor
	passBegan  int64 // wall clock
	passLeft   int64 // bytes that were sealed when it began and have not been read; an estimate
	endedBegan int64 // wall clock when the last pass that ended began; 0 none

	ask scrubCursor

	current *segment
	end     format.SealedPoint // up to where it is read
	from    format.SealedPoint // where the next stretch begins; zero: at its first frame
	forAsk  bool               // current belongs to ask, else to pass
	running bool
	leaving bool // current is given up behind the stretch that runs
	budget  scrub.Budget
	job     scrub.Job // of the stretch that runs; what it has of memory lasts for a pass

	savedAt  int64 // monotonic
	saveBusy bool
}

// scrubCursor is a place among the segments of logs.
type scrubCursor struct {
	id     core.PartitionID // whose turn it is
	index  core.Index       // of that log, the segments that begin below it have been read
	began  int64            // wall clock when the log's turn began; 0 not yet
	failed bool             // a segment of it could not be read now
}

// sealedBytes is what scrubbing reads of a log.
func (l *Log) sealedBytes() (n int64) {
	for _, g := range l.segments {
		if end, ok := l.scrubEnd(g); ok {
			n += end.Position - format.FileHeaderBytes
		}
	}
	return n
}

// scrubEnd is up to where a segment may be read again: what is not synced yet may
// still change.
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

// left estimates what the pass under way has still to read.
func (c *scrubber) left() int64 {
	if c.passBegan == 0 {
		return 0
	}
	return max(c.passLeft, 0)
}

// tick begins the next stretch when there is one and the budget has room for it.
func (c *scrubber) tick() {
	if c.running || c.stopping {
		return
	}
	if c.current != nil && (c.current.removing || c.current.log.state == logDropped) {
		c.release() // its removal waits for this reader
	}
	if c.current == nil && len(c.asked) == 0 && c.passBegan == 0 && !c.begin() {
		if c.job.Ended != nil {
			c.job = scrub.Job{}
		}
		return
	}
	c.budget.BytesPerSecond, c.budget.StretchBytes = c.options.ScrubBytesPerSecond,
		scrubStretchBytes
	if c.budget.Take(c.mono) == 0 {
		return
	}
	for range scrubLogsMax {
		if c.current != nil || c.choose() {
			c.stretch()
			return
		}
		if len(c.asked) == 0 && c.passBegan == 0 {
			return
		}
	}
}

// begin begins a pass when it is time for one. A clock that went back is no
// reason to wait for it.
func (c *scrubber) begin() bool {
	wait := c.options.ScrubNanos
	if wait < 0 || len(c.ids) == 0 ||
		c.endedBegan != 0 && c.wall >= c.endedBegan && c.wall-c.endedBegan < wait {
		return false
	}
	c.pass, c.passBegan, c.passLeft = scrubCursor{}, c.wall, 0
	for _, l := range c.logs.byID {
		c.passLeft += l.sealedBytes()
	}
	return true
}

// choose takes the next segment to read. False: a log or the pass has ended,
// and there may be more.
func (c *scrubber) choose() bool {
	if len(c.asked) > 0 {
		l := c.logs.byID[c.asked[0]]
		if l != nil && c.segment(l, &c.ask) {
			c.forAsk = true
			return true
		}
		if l != nil {
			l.scrub.asked = false
			c.logRead(l, &c.ask)
		}
		c.asked = c.asked[1:]
		c.ask = scrubCursor{}
		return false
	}
	if c.passBegan == 0 {
		return false
	}
	i, _ := slices.BinarySearch(c.ids, c.pass.id)
	if i == len(c.ids) {
		c.endedBegan, c.passBegan, c.pass = c.passBegan, 0, scrubCursor{}
		c.stats.ScrubPasses++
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
	if c.segment(l, &c.pass) {
		c.forAsk = false
		return true
	}
	c.logRead(l, &c.pass)
	c.pass = scrubCursor{id: l.id.Partition + 1}
	return false
}

// segment finds the next segment of a log behind a cursor. Segments that
// compaction puts in meanwhile begin where the first of those they replace began.
func (c *scrubber) segment(l *Log, at *scrubCursor) bool {
	if at.began == 0 {
		at.began = c.wall
	}
	for _, g := range l.segments {
		if g.header.BaseIndex < at.index {
			continue
		}
		if end, ok := l.scrubEnd(g); ok {
			c.current, c.end, c.from = g, end, format.SealedPoint{}
			at.index = g.header.BaseIndex + 1
			g.readers++
			return true
		}
	}
	return false
}

// logRead takes note that the last segment of a log has been read.
func (c *scrubber) logRead(l *Log, at *scrubCursor) {
	if !at.failed {
		l.scrub.at = max(l.scrub.at, at.began)
	}
}

// stretch has a worker read on in the current segment.
func (c *scrubber) stretch() {
	g := c.current
	j := &c.job
	j.Reset()
	j.Files, j.Path, j.Header, j.From, j.End = c.ports.FS, g.path, g.header, c.from, c.end
	j.Indexed, j.BytesMax = g != g.log.active(), scrubStretchBytes
	if j.Ended == nil {
		j.Ended = c.ended
	}
	if g == g.log.active() && g.index != nil {
		j.Anchors = slices.Grow(j.Anchors, len(g.index.Entries))
		for i := range g.index.Entries {
			j.Anchors = append(j.Anchors, g.index.Entries[i].Position)
		}
	}
	c.running = c.ports.Workers.Submit(j)
}

// add takes a log into the passes. Replicas come to a node in any order, and may come again.
func (c *scrubber) add(id core.PartitionID) {
	if i, known := slices.BinarySearch(c.ids, id); !known {
		c.ids = slices.Insert(c.ids, i, id)
	}
}

// leave gives up a segment that is about to be cut or replaced: it would be held for minutes.
func (c *scrubber) leave(g *segment) {
	if c.current != g {
		return
	}
	if c.leaving = true; !c.running {
		c.release()
	}
}

// release lets go of the current segment.
func (c *scrubber) release() {
	g := c.current
	c.current, c.leaving = nil, false
	g.readers--
	c.removals.unused(g)
}

// ended takes note of what a stretch found.
func (c *scrubber) ended(j *scrub.Job) {
	g := c.current
	c.running = false
	c.budget.Spend(j.BytesRead)
	c.stats.ScrubBytes += uint64(max(j.BytesRead, 0))
	if !c.forAsk {
		c.passLeft -= j.BytesRead
	}
	if !g.removing && g.log.state != logDropped {
		c.found(g, j)
	}
	c.from = j.Next
	if j.Finished || c.leaving || g.removing || c.stopping || g.log.state == logDropped {
		c.release()
	}
	c.save(false)
}

// found tells what is damaged, and has made again what can be.
func (c *scrubber) found(g *segment, j *scrub.Job) {
	l := g.log
	if len(j.Holes) == 0 && j.Err == nil {
		l.forgetUnreadable(j.Path, j.From.Index+1, j.Next.Index+1)
	}
	news, records := c.noteHoles(l, j.Path, j.Holes, damageOfSegment)
	c.stats.ScrubRecords += uint64(records)
	c.stats.ScrubFiles += uint64(news - records)
	if j.HeaderErr != nil {
		if c.noteMinorDamage(l, j.Path, 0, j.HeaderErr, damageOfHeader) {
			c.stats.ScrubFiles++
		}
		if j.HeaderMended {
			l.forgetMinorDamage(j.Path)
		}
	}
	switch {
	case j.Err == nil:
	case errors.Is(j.Err, fs.ErrNotExist):
		if c.noteDamage(l, DamageRange{Start: g.header.BaseOffset, Next: c.end.NextOffset,
			IndexFirst: g.header.BaseIndex,
			IndexNext:  c.end.Index + 1, File: j.Path, Cause: j.Err}, damageOfSegment) {
			c.stats.ScrubRecords++
		}
	case errors.Is(j.Err, format.ErrFileForeign) || errors.Is(j.Err, format.ErrFrameUnknown):
		if c.noteMinorDamage(l, j.Path, 0, j.Err, damageOfSegment) {
			c.stats.ScrubFiles++
		}
	default: // such as no file descriptor left: it says nothing about the segment
		at := &c.pass
		if c.forAsk {
			at = &c.ask
		}
		at.failed = true
		c.log.Warn("a sealed segment could not be read again", "file", j.Path, "error", j.Err)
	}
	if j.IndexErr != nil {
		if c.noteMinorDamage(l, g.stem()+format.IndexExtension, 0, j.IndexErr, damageOfIndex) {
			c.stats.ScrubIndexes++
		}
		if g.readers == 1 && g.indexJob == nil && g != l.active() {
			// the one reader is the scrubber
			c.indexes.drop(g)
			c.indexes.load(g, indexRemade{g})
		}
	}
	if j.StateErr != nil {
		if c.noteMinorDamage(l, g.stem()+format.StateExtension, 0, j.StateErr, damageOfState) {
			c.stats.ScrubStates++
		}
		// Nothing may be removed in trust on it, and a new one is wanted.
		g.statePoint, g.stateVerified = 0, false
		l.states.bytes = max(l.states.bytes, c.options.StateBytes)
		c.logs.activate(l)
	}
}

// indexRemade forgets the damage of an index once its file is whole again.
type indexRemade struct{ segment *segment }

func (w indexRemade) indexLoaded(err error) {
	if err == nil {
		w.segment.log.forgetMinorDamage(w.segment.stem() + format.IndexExtension)
	}
}
