package format

import (
	"cmp"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// BadSectorNanos is how long a hole must fail every check. It is below the 30 seconds in which work must resume.
	BadSectorNanos = 20e9
	// outageBlocksMin unreadable blocks in one range look like an array's missing drive, whose stripes have at
	// least 64 KiB. Only an operator's scrub confirms such a hole.
	outageBlocksMin = 64 << 10 / core.DiskAlignment
)

// BadSectors is the proof that a scan needs to skip unreadable blocks of one file. The zero value allows none.
// Only a SectorWatch, DeclareBadSectors and EverySector create other values, and a test limits their callers.
// A value never changes, so workers can share it.
type BadSectors struct {
	holes []Hole
	every bool
}

// DeclareBadSectors confirms the unreadable holes that an operator's scrub has found.
func DeclareBadSectors(found []Hole) BadSectors { return BadSectors{holes: WithUnreadable(nil, found)} }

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

// SectorVerdict says what the checks of a file have shown so far.
type SectorVerdict uint8

const (
	// SectorsUnsuspected means that the last check has found no hole.
	SectorsUnsuspected SectorVerdict = iota
	// SectorsSuspect means that the holes have not failed for long enough.
	SectorsSuspect
	// SectorsTooWide means that the holes keep failing, but may be an outage.
	SectorsTooWide
	// SectorsBad means that the holes are confirmed.
	SectorsBad
)

// SectorWatch confirms a file's bad sectors once the same small holes have failed every check for 20 seconds.
type SectorWatch struct {
	holes []Hole
	since int64 // monotonic; when holes last changed
}

// Observe records a check at a monotonic time. The sectors are zero unless the verdict is SectorsBad.
func (w *SectorWatch) Observe(check SectorCheck, now int64) (BadSectors, SectorVerdict) {
	if !slices.EqualFunc(check.Holes, w.holes, func(a, b Hole) bool { return a.Start == b.Start && a.End == b.End }) {
		w.since = now
	}
	w.holes = check.Holes
	switch {
	case len(check.Holes) == 0:
		return BadSectors{}, SectorsUnsuspected
	case now-w.since < BadSectorNanos:
		return BadSectors{}, SectorsSuspect
	case check.wide:
		return BadSectors{}, SectorsTooWide
	}
	return BadSectors{holes: check.Holes}, SectorsBad
}
