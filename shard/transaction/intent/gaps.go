package intent

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// gapsMax bounds a gapList. At this size, merging makes a lag about 10% too high at worst.
	gapsMax        = 128
	storedGapBytes = 24
)

// gap says how many of the offsets in [base, next) belong to aborted batches or Kafka's markers.
type gap struct{ base, next, offsets core.Offset }

// gapList holds the gaps that transactions have left, in the order of their markers, so that lag can
// exclude them without reading the log. Gaps can overlap, but no offset is counted twice.
type gapList []gap

// add adds a gap. If the list is full, it first merges the two neighbors that add the smallest error
// to the lag of a group that has stopped between them.
func (l *gapList) add(g gap) {
	if g.offsets == 0 {
		return
	}
	if len(*l) == gapsMax {
		gaps, best, least := *l, 0, math.Inf(1)
		for i := range gapsMax - 1 {
			a, b := gaps[i], gaps[i+1]
			if cost := float64(a.offsets+b.offsets) / float64(max(1, g.next-max(a.next, b.next))); cost < least {
				best, least = i, cost
			}
		}
		a, b := gaps[best], gaps[best+1]
		gaps[best] = gap{min(a.base, b.base), max(a.next, b.next), a.offsets + b.offsets}
		*l = slices.Delete(gaps, best+1, best+2)
	}
	*l = append(*l, g)
}

// offsets returns a lower bound on the gaps' offsets in [from, to).
func (l gapList) offsets(from, to core.Offset) (count core.Offset) {
	for _, g := range l {
		count += max(0, g.offsets-max(0, from-g.base)-max(0, g.next-to))
	}
	return count
}

// skipMarker records the empty batch that takes the offset of a Kafka producer's marker.
func (s *State) skipMarker(base, next core.Offset) {
	s.tail.skip(base, next)
	s.gaps.add(gap{base, next, next - base})
}

// GapOffsets returns how many of the offsets in [from, to) are known to have no committed record.
func (s *State) GapOffsets(from, to core.Offset) core.Offset {
	return s.gaps.offsets(from, to)
}
