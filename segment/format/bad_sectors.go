package format

import (
	"cmp"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// outageBlocksMin unreadable blocks in one range look like an array's missing drive, whose stripes have at
// least 64 KiB. Only an operator's scrub confirms such a hole.
const outageBlocksMin = 64 << 10 / core.DiskAlignment

// BadSectors is the proof that a scan needs to skip unreadable blocks of one file. The zero value allows none.
// Only NewBadSectors and EverySector create other values, and a test limits the callers of the latter.
// A value never changes, so workers can share it.
type BadSectors struct {
	holes []Hole
	every bool
}

// NewBadSectors returns the unreadable holes among found, or none if their loss is not proven.
func NewBadSectors(proof suspect.Loss, found []Hole) BadSectors {
	if !proof.Proven() {
		return BadSectors{}
	}
	return BadSectors{holes: WithUnreadable(nil, found)}
}

// EverySector lets a scan skip any unreadable block. It is for scans that only report what they can read. Nothing
// may be deleted, skipped or forgotten because such a scan has missed it.
func EverySector() BadSectors { return BadSectors{every: true} }

// Holes returns the confirmed holes in order. The caller must not modify them.
func (b BadSectors) Holes() []Hole { return b.holes }

// Covers reports whether all the blocks at the given positions may be skipped.
func (b BadSectors) Covers(blocks ...int64) bool { return b.every || HolesContain(b.holes, blocks...) }

// With returns the sectors of both values. Those of other replace the ones that they overlap.
func (b BadSectors) With(other BadSectors) BadSectors {
	return BadSectors{holes: WithUnreadable(b.holes, other.holes)}
}

// Without returns the sectors for which recovered returns false.
func (b BadSectors) Without(recovered func(Hole) bool) BadSectors {
	return BadSectors{holes: slices.DeleteFunc(slices.Clone(b.holes), recovered)}
}

// Contains reports whether a file position is in the hole.
func (h Hole) Contains(position int64) bool { return h.Start <= position && position < h.End }

// HolesContain reports whether each position is in one of the holes.
func HolesContain(holes []Hole, positions ...int64) bool {
	for _, position := range positions {
		if !slices.ContainsFunc(holes, func(h Hole) bool { return h.Contains(position) }) {
			return false
		}
	}
	return true
}

// WithUnreadable returns a new list that also has the unreadable holes among found. They replace the holes that
// they overlap.
func WithUnreadable(list, found []Hole) []Hole {
	list = slices.Clone(list)
	for _, h := range found {
		if errors.Is(h.Cause, ErrUnreadable) {
			list = slices.DeleteFunc(list, func(old Hole) bool { return old.Start < h.End && h.Start < old.End })
			list = append(list, h)
		}
	}
	slices.SortFunc(list, func(a, b Hole) int { return cmp.Compare(a.Start, b.Start) })
	return list
}

// SectorCheck is the result of one check of a file. It is zero if the file was readable, and also during an outage.
type SectorCheck struct {
	Holes []Hole // the unreadable ones, in order
	wide  bool   // a hole has outageBlocksMin unreadable blocks
}

// Add adds the unreadable holes of a scan, which has skipped the blocks at the given positions.
func (c *SectorCheck) Add(found []Hole, skipped []int64) {
	c.Holes = WithUnreadable(c.Holes, found)
	for _, h := range found {
		first, _ := slices.BinarySearch(skipped, h.Start)
		next, _ := slices.BinarySearch(skipped, h.End)
		c.wide = c.wide || next-first >= outageBlocksMin
	}
}

// Wide reports whether a hole is too wide to be confirmed without an operator.
func (c *SectorCheck) Wide() bool { return c.wide }

// Ranges returns the positions of the holes.
func (c *SectorCheck) Ranges() (ranges []suspect.Range) {
	for _, h := range c.Holes {
		ranges = append(ranges, suspect.Range{Start: h.Start, End: h.End})
	}
	return ranges
}

// Confirm returns the holes as bad sectors, if their loss is proven and they don't look like an outage.
func (c *SectorCheck) Confirm(proof suspect.Loss) BadSectors {
	if c.wide {
		return BadSectors{}
	}
	return NewBadSectors(proof, c.Holes)
}
