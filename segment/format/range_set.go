package format

import (
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
)

// RangeMemoryBytes estimates the heap that a RangeSet uses for each range.
const RangeMemoryBytes = 130

// RangeSet is a set of aborted ranges with lookups in logarithmic time. The zero value is empty.
type RangeSet struct {
	ranges     []AbortedRange // in the order in which they were added
	all        spans
	byProducer map[core.ProducerID]spans
}

// Ranges returns the ranges in the order in which they were added. The caller must not modify them.
func (s *RangeSet) Ranges() []AbortedRange { return s.ranges }

// Len returns the number of ranges.
func (s *RangeSet) Len() int { return len(s.ranges) }

// Add adds ranges. They may overlap, and may come in any order.
func (s *RangeSet) Add(ranges ...AbortedRange) {
	for _, r := range ranges {
		if s.byProducer == nil {
			s.byProducer = make(map[core.ProducerID]spans)
		}
		s.ranges = append(s.ranges, r)
		s.all = s.all.insert(r)
		s.byProducer[r.Producer] = s.byProducer[r.Producer].insert(r)
	}
}

// RemoveOldest removes and returns the range that was added first. Lookups may still report the
// part of it that other ranges overlap.
func (s *RangeSet) RemoveOldest() AbortedRange {
	r := s.ranges[0]
	s.ranges, s.all = s.ranges[1:], s.all.remove(r)
	if left := s.byProducer[r.Producer].remove(r); len(left) > 0 {
		s.byProducer[r.Producer] = left
	} else {
		delete(s.byProducer, r.Producer)
	}
	return r
}

// Hides reports whether a range contains the producer's batch at an offset.
func (s *RangeSet) Hides(producer core.ProducerID, offset core.Offset) bool {
	return s.byProducer[producer].overlaps(offset, offset+1)
}

// Overlaps reports whether a range of any producer has an offset in [first, next).
func (s *RangeSet) Overlaps(first, next core.Offset) bool { return s.all.overlaps(first, next) }

// spans is a list of offset ranges, sorted by their first offset. Ranges are mostly inserted near
// its end and removed near its start, so both operations move few elements.
type spans []span

type span struct {
	first core.Offset
	reach core.Offset // the highest end of this range and all earlier ones
}

// below returns the number of ranges that start below an offset.
func (s spans) below(offset core.Offset) int {
	return sort.Search(len(s), func(i int) bool { return s[i].first >= offset })
}

func (s spans) overlaps(first, next core.Offset) bool {
	n := s.below(next)
	return n > 0 && s[n-1].reach > first
}

func (s spans) insert(r AbortedRange) spans {
	at, added := s.below(r.First+1), span{r.First, r.Next}
	if at > 0 {
		added.reach = max(added.reach, s[at-1].reach)
	}
	s = slices.Insert(s, at, added)
	for i := at + 1; i < len(s) && s[i].reach < r.Next; i++ {
		s[i].reach = r.Next
	}
	return s
}

// remove removes a range that starts where r does. If there are several, it removes the first, whose
// reach the others include.
func (s spans) remove(r AbortedRange) spans {
	copy(s[1:], s[:s.below(r.First)])
	return s[1:]
}
