package pulsemq

import (
	"slices"
	"sort"
	"time"
)

// openRange is a run of messages with the offsets [base, next) and one leader epoch.
type openRange struct {
	base, next int64
	before     int32         // leader epoch of the message at base-1; -1 if unknown
	epoch      int32         // leader epoch of the messages
	since      time.Duration // when they were delivered, on the consumer's clock; 0 unless it is in manual mode
	moves      int           // the partition's count of seeks and rewinds at that time
}

// openSet holds a partition's messages that were delivered and are not finished. Its ranges are sorted, not empty, and
// don't overlap. Messages that are added and removed in order need no allocation.
type openSet struct{ ranges []openRange }

// rangesMovedMax is the most ranges that are moved down when the first ones are removed. Moving keeps the slice's capacity,
// but would take quadratic time in a large set.
const rangesMovedMax = 32

func (s *openSet) isEmpty() bool { return len(s.ranges) == 0 }

// first returns the lowest offset. The set must not be empty.
func (s *openSet) first() int64 { return s.ranges[0].base }

// hasBelow reports whether the set has a message before an offset.
func (s *openSet) hasBelow(offset int64) bool { return !s.isEmpty() && s.first() < offset }

// hasFrom reports whether the set has a message at or after an offset.
func (s *openSet) hasFrom(offset int64) bool {
	return !s.isEmpty() && s.ranges[len(s.ranges)-1].next > offset
}

// search returns the index of the first range that ends after an offset.
func (s *openSet) search(offset int64) int {
	if s.isEmpty() || offset < s.ranges[0].next {
		return 0
	}
	return sort.Search(len(s.ranges), func(i int) bool { return offset < s.ranges[i].next })
}

// find returns the range that consists of only the message at an offset, and whether the set has that message.
func (s *openSet) find(offset int64) (openRange, bool) {
	i := s.search(offset)
	if i == len(s.ranges) || offset < s.ranges[i].base {
		return openRange{}, false
	}
	r := s.ranges[i].from(offset)
	r.next = offset + 1
	return r, true
}

// findDelivered returns the first range in [base, next) that was delivered after the given number of moves.
func (s *openSet) findDelivered(base, next int64, moves int) (openRange, bool) {
	for _, r := range s.ranges[s.search(base):] {
		if max(r.base, base) >= next {
			break
		}
		if r.moves == moves {
			r.next = min(r.next, next)
			return r.from(base), true
		}
	}
	return openRange{}, false
}

// firstOfOtherEpoch returns the first offset in [base, next) whose message has another leader epoch, or else next. After a log
// truncation, that message has replaced the one with the given epoch.
func (s *openSet) firstOfOtherEpoch(base, next int64, epoch int32) int64 {
	for _, r := range s.ranges[s.search(base):] {
		if r.base >= next {
			break
		}
		if r.epoch != epoch {
			return max(r.base, base)
		}
	}
	return next
}

// from returns the part of the range that starts at an offset inside it.
func (r openRange) from(offset int64) openRange {
	if offset > r.base {
		r.base, r.before = offset, r.epoch
	}
	return r
}

// add inserts messages that the set doesn't have.
func (s *openSet) add(r openRange) {
	i := len(s.ranges)
	if i > 0 && r.base < s.ranges[i-1].next {
		i = s.search(r.base)
	}
	if i > 0 {
		if last := &s.ranges[i-1]; last.next == r.base && last.epoch == r.epoch && last.since == r.since && last.moves == r.moves {
			last.next = r.next
			return
		}
	}
	s.ranges = slices.Insert(s.ranges, i, r)
}

// remove deletes the messages in [base, next), and reports whether there were any.
func (s *openSet) remove(base, next int64) bool {
	i := s.search(base)
	j := i
	for j < len(s.ranges) && s.ranges[j].base < next {
		j++
	}
	if i == j || base >= next {
		return false
	}
	head, tail := s.ranges[i], s.ranges[j-1]
	if next < tail.next {
		j--
		s.ranges[j] = tail.from(next)
	}
	switch {
	case head.base < base:
		head.next = base
		s.ranges = slices.Replace(s.ranges, i, j, head)
	case i == 0 && len(s.ranges)-j > rangesMovedMax:
		s.ranges = s.ranges[j:]
	case i < j:
		s.ranges = slices.Delete(s.ranges, i, j)
	}
	return true
}

func (s *openSet) clear() { s.ranges = s.ranges[:0] }
