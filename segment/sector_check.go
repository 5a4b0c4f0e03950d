package segment

import (
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/scrub"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// After a read error, the scrubber checks the range that failed, to tell a bad sector from an outage (ADR 6).
// It confirms a bad sector if the same few blocks fail every check, while the rest of the file is readable.

// suspectsMax limits the segments that are being checked. Others are added when their readers retry.
const suspectsMax = 64

// scanRange is a part of a segment. A zero from is the first frame.
type scanRange struct {
	from format.SealedPoint
	end  int64
}

// suspectBlocks is suspectRange for the blocks that a scan could not read, in order.
func (s *environment) suspectBlocks(g *segment, from core.Offset, blocks ...int64) {
	if !format.HolesContain(slices.Concat(g.badSectors.Holes(), g.suspectHoles), blocks...) {
		s.suspectRange(g, from, blocks[len(blocks)-1]+core.DiskAlignment)
	}
}

// suspectError is suspectBlocks for the block at which a scan has failed. It ignores other errors.
func (s *environment) suspectError(g *segment, from core.Offset, err error) {
	if block, ok := errors.AsType[*format.BlockError](err); ok {
		s.suspectBlocks(g, from, block.Position)
	}
}

// suspectRange schedules a check of a segment, from an offset to a file position.
func (s *environment) suspectRange(g *segment, from core.Offset, end int64) {
	suspects := &s.readFailures.sectors
	if suspects.Len() == suspectsMax && !suspects.Has(g) {
		return
	}
	suspects.Add(g, s.mono)
	if g.failedRange = (scanRange{end: end}); g.indexed(from) {
		if e, ok := g.index.Find(from); ok {
			g.failedRange.from = format.SealedPoint{Position: e.Position, Index: e.Index - 1, NextOffset: e.Offset}
		}
	}
}

// sectorCheck is the worker job that reads a suspect's ranges again.
type sectorCheck struct {
	scrubber *scrubber
	segment  *segment
	job      scrub.Job
	ranges   []scanRange

	found  format.SectorCheck
	outage bool // the rest of the file is unreadable too
}

// checkSuspects starts the next check that is due. One runs at a time.
func (c *scrubber) checkSuspects() {
	f := &c.readFailures
	if f.checking || c.mono < f.checkAt || c.stopping {
		return
	}
	g, due := f.sectors.Next(c.mono)
	if !due {
		return
	}
	end, ok := g.log.scrubEnd(g)
	if !ok || g.log.state == logDropped || g.log.swapping() || !slices.Contains(g.log.segments, g) {
		g.suspectHoles, g.failedRange = nil, scanRange{}
		f.sectors.Forget(g)
		return
	}
	k := &sectorCheck{scrubber: c, segment: g}
	c.prepareJob(&k.job, g, end)
	if g.failedRange.end > 0 && g.failedRange.from.Position < end.Position {
		k.ranges = append(k.ranges, g.failedRange)
	}
	for _, h := range g.suspectHoles {
		from := format.SealedPoint{Position: h.Start, Index: h.IndexFirst - 1, NextOffset: h.OffsetFirst}
		k.ranges = append(k.ranges, scanRange{from, h.End})
	}
	g.failedRange, f.checking = scanRange{}, true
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
		if j.Run(); j.Err != nil || len(j.Unreadable) > 0 && !j.BadSector {
			return false
		}
		k.found.Add(slices.Concat(j.Holes, j.Unused), j.Unreadable)
	}
	return true
}

// Done updates the segment's holes, and confirms them once they have failed for long enough.
func (k *sectorCheck) Done() {
	c, g := k.scrubber, k.segment
	f := &c.readFailures
	defer c.removals.unpin(g)
	if k.outage || g.removing || g.log.state == logDropped {
		k.found, f.checkAt = format.SectorCheck{}, c.mono+suspect.RereadNanos
	}
	f.checking, g.suspectHoles = false, k.found.Holes
	if len(k.found.Holes) > 0 && !k.confirm() {
		return
	}
	if g.indexProvisional() && g.indexJob == nil {
		c.indexes.drop(g)
	}
	if f.sectors.Reset(g, c.mono); g.failedRange.end == 0 {
		f.sectors.Forget(g)
	}
}

// confirm records that the holes have failed again, and reports whether they are bad sectors now.
func (k *sectorCheck) confirm() bool {
	c, g := k.scrubber, k.segment
	suspects := &c.readFailures.sectors
	proof := suspects.Fail(g, c.mono, k.found.Ranges()...)
	bad := k.found.Confirm(proof)
	if len(bad.Holes()) == 0 {
		if proof.Proven() { // they look like an outage
			suspects.Postpone(g, c.mono+readFailureNanos)
		}
		return false
	}
	g.badSectors, g.suspectHoles = g.badSectors.With(bad), nil
	c.recordHoles(g.log, g.path, bad.Holes(), msgCorruptRead)
	return true
}
