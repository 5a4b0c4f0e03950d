package segment

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/scrub"
)

// After a read error, the scrubber checks the range that failed, to tell a bad sector from an outage (ADR 6).
// It confirms a bad sector if the same few blocks fail every check, while the rest of the file is readable.

const (
	// sectorCheckNanos is the time between two checks of a segment.
	sectorCheckNanos = 1e9
	// badSectorNanos is how long a hole must fail every check. It is below the 30 seconds in which work must resume.
	badSectorNanos = 20e9
	// outageBlocksMin unreadable blocks in one range look like an array's missing drive, whose stripes have at
	// least 64 KiB. Only an operator's scrub confirms such a hole.
	outageBlocksMin = 64 << 10 / core.DiskAlignment
	// suspectsMax limits the segments that are being checked. Others are added when their readers retry.
	suspectsMax = 64
)

// suspect is a segment with read errors that are not explained yet.
type suspect struct {
	segment *segment
	failed  scanRange // not checked yet, or zero
	since   int64     // monotonic; when segment.suspectHoles last changed
	checkAt int64     // monotonic
}

// scanRange is a part of a segment. A zero from is the first frame.
type scanRange struct {
	from format.SealedPoint
	end  int64
}

// suspectBlocks is suspectRange for the blocks that a scan could not read.
func (s *environment) suspectBlocks(g *segment, from core.Offset, blocks format.BlockRange) {
	if !blocks.Within(slices.Concat(g.badSectors, g.suspectHoles)) {
		s.suspectRange(g, from, blocks.Last+core.DiskAlignment)
	}
}

// suspectRange schedules a check of a segment, from an offset to a file position.
func (s *environment) suspectRange(g *segment, from core.Offset, end int64) {
	f := &s.readFailures
	i := slices.IndexFunc(f.suspects, func(u *suspect) bool { return u.segment == g })
	if i < 0 {
		if i = len(f.suspects); i == suspectsMax {
			return
		}
		f.suspects = append(f.suspects, &suspect{segment: g})
	}
	u := f.suspects[i]
	if u.failed = (scanRange{end: end}); g.indexed(from) {
		if e, ok := g.index.Find(from); ok {
			u.failed.from = format.SealedPoint{Position: e.Position, Index: e.Index - 1, NextOffset: e.Offset}
		}
	}
}

// sectorCheck is the worker job that reads a suspect's ranges again.
type sectorCheck struct {
	scrubber *scrubber
	suspect  *suspect
	job      scrub.Job
	ranges   []scanRange

	holes  []format.Hole
	outage bool // the rest of the file is unreadable too
	wide   bool // a range has outageBlocksMin unreadable blocks
}

// checkSuspects starts the next check that is due. One runs at a time.
func (c *scrubber) checkSuspects() {
	f := &c.readFailures
	if f.checking || c.mono < f.checkAt || c.stopping {
		return
	}
	i := slices.IndexFunc(f.suspects, func(u *suspect) bool { return u.checkAt <= c.mono })
	if i < 0 {
		return
	}
	u, g := f.suspects[i], f.suspects[i].segment
	f.suspects = slices.Delete(f.suspects, i, i+1)
	end, ok := g.log.scrubEnd(g)
	if !ok || g.log.state == logDropped || g.log.swapping() || !slices.Contains(g.log.segments, g) {
		g.suspectHoles = nil
		return
	}
	k := &sectorCheck{scrubber: c, suspect: u}
	c.prepareJob(&k.job, g, end)
	if u.failed.end > 0 && u.failed.from.Position < end.Position {
		k.ranges = append(k.ranges, u.failed)
	}
	for _, h := range g.suspectHoles {
		from := format.SealedPoint{Position: h.Start, Index: h.IndexFirst - 1, NextOffset: h.OffsetFirst}
		k.ranges = append(k.ranges, scanRange{from, h.End})
	}
	u.failed, f.suspects, f.checking = scanRange{}, append(f.suspects, u), true
	g.readers++
	c.jobs.submit(k)
}

// Awaited tells the worker pool that no request waits for the job.
func (*sectorCheck) Awaited() bool { return false }

// Run reads the ranges on a worker.
func (k *sectorCheck) Run() { k.outage = !k.scan() }

// scan looks for holes, and reports whether the rest of the file was readable.
func (k *sectorCheck) scan() bool {
	f, err := k.job.Files.OpenRead(k.job.Path)
	if err != nil {
		return false
	}
	defer f.Close()
	readable := func(position int64) bool { return format.BlockReadable(f, position&^(core.DiskAlignment-1)) }
	if !readable(0) && !readable(k.job.End.Position-1) {
		return false // a scan would wait for hundreds of failed reads
	}
	for _, r := range k.ranges {
		if r.from.Position%core.DiskAlignment != 0 && !readable(r.from.Position) {
			r.from = format.SealedPoint{} // the hole begins earlier
		}
		j := k.job
		j.From, j.BytesMax = r.from, r.end-r.from.Position
		if j.Run(); j.Err != nil || j.UnreadableBlocks > 0 && !j.BadSector {
			return false
		}
		k.holes = withUnreadable(k.holes, j.Holes)
		k.wide = k.wide || j.UnreadableBlocks >= outageBlocksMin
	}
	return true
}

// Done updates the segment's holes, and confirms them once they have failed for long enough.
func (k *sectorCheck) Done() {
	c, u, g := k.scrubber, k.suspect, k.suspect.segment
	f := &c.readFailures
	defer c.removals.unpin(g)
	if k.outage || g.removing || g.log.state == logDropped {
		k.holes, f.checkAt = nil, c.mono+sectorCheckNanos
	}
	if !slices.EqualFunc(k.holes, g.suspectHoles, func(a, b format.Hole) bool { return a.Start == b.Start && a.End == b.End }) {
		u.since = c.mono
	}
	f.checking, g.suspectHoles, u.checkAt = false, k.holes, c.mono+sectorCheckNanos
	switch {
	case len(k.holes) == 0:
	case c.mono-u.since < badSectorNanos:
		return
	case k.wide:
		u.checkAt = c.mono + readFailureNanos
		return
	default:
		g.badSectors, g.suspectHoles = withUnreadable(g.badSectors, k.holes), nil
		c.recordHoles(g.log, g.path, k.holes, msgCorruptRead)
	}
	if g.mayRegainMarkers() && g.indexJob == nil {
		c.indexes.drop(g)
	}
	if u.failed.end == 0 {
		f.suspects = slices.DeleteFunc(f.suspects, func(other *suspect) bool { return other == u })
	}
}
