package segment

import (
	"cmp"
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A segment has two lists of holes that the disk can't read. Reads of other offsets avoid both kinds.
// A read in a suspect hole gets ErrReadFailed, and one in a confirmed bad sector gets a CorruptError.

// holeAt returns the hole that has an offset, or nil.
func holeAt(holes []format.Hole, offset core.Offset) *format.Hole {
	for i := range holes {
		if h := &holes[i]; h.OffsetFirst <= offset && offset < h.OffsetNext {
			return h
		}
	}
	return nil
}

// forgetBadSectors forgets the holes among the entries [first, next), which the disk can read again. Readers
// would otherwise skip those intact entries during the next outage.
func (g *segment) forgetBadSectors(first, next core.Index) {
	g.badSectors = g.badSectors.Without(func(h format.Hole) bool {
		return first <= h.IndexFirst && h.IndexFirst < next
	})
}

// avoidUnreadable moves a read past the holes before its offset, and returns the position at which it
// must end to avoid the next one.
func (d *diskRead) avoidUnreadable() (end int64) {
	g := d.segment
	lists := [...][]format.Hole{g.badSectors.Holes(), g.suspectHoles}
	for _, holes := range lists {
		for _, h := range holes {
			if d.read.Next >= h.OffsetNext {
				d.frame = max(d.frame, h.End)
			}
		}
	}
	end = g.position
	for _, holes := range lists {
		for _, h := range holes {
			if d.read.Next < h.OffsetFirst && d.frame < h.Start {
				end = min(end, format.AlignUp(h.Start))
			}
		}
	}
	return end
}

// isUnconfirmed reports whether a hole is due to a read error that may be temporary.
func (g *segment) isUnconfirmed(h format.Hole) bool {
	block, ok := errors.AsType[*format.BlockError](h.Cause)
	return ok && !g.badSectors.Covers(block.Position)
}

// indexProvisional reports whether the segment's index was built around unreadable blocks that are not confirmed
// as bad sectors. It then doesn't show that a timestamp or a transaction marker is absent.
func (g *segment) indexProvisional() bool { return !g.badSectors.Covers(g.indexSkipped...) }

// awaitIndex returns ErrReadFailed if a segment's index is provisional. It starts the check that either confirms the
// bad sectors or has the index rebuilt.
func (s *environment) awaitIndex(g *segment) error {
	if !g.indexProvisional() {
		return nil
	}
	s.suspectBlocks(g, g.header.BaseOffset, g.indexSkipped...)
	return s.readFailed(g.path, format.ErrUnreadable)
}

// awaitMarkers returns ErrReadFailed if markers that are missing may only be unreadable for now. Their transactions
// must then not count as corrupt.
func (s *environment) awaitMarkers(l *Log) (err error) {
	for _, g := range l.segments {
		err = cmp.Or(err, s.awaitIndex(g))
	}
	return err
}
