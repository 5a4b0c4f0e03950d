package backup

import (
	"iter"
	"sort"
)

// Range is the offsets [Base, Next).
type Range struct {
	Base int64 `json:"base"`
	Next int64 `json:"next"`
}

// Ranges are in offset order.
type Ranges []Range

// from returns the ranges that end after an offset.
func (s Ranges) from(offset int64) Ranges {
	return s[sort.Search(len(s), func(i int) bool { return s[i].Next > offset }):]
}

func (s Ranges) contain(offset int64) bool {
	rest := s.from(offset)
	return len(rest) > 0 && rest[0].Base <= offset
}

// first returns the lowest offset in the ranges that is not below the given one, or none if there is no such offset.
func (s Ranges) first(offset, none int64) int64 {
	if rest := s.from(offset); len(rest) > 0 {
		return max(offset, rest[0].Base)
	}
	return none
}

// skip returns the lowest offset outside the ranges that is not below the given one.
func (s Ranges) skip(offset int64) int64 {
	for _, r := range s.from(offset) {
		if r.Base > offset {
			break
		}
		offset = r.Next
	}
	return offset
}

// within iterates over the parts of the ranges that are in [base, next).
func (s Ranges) within(base, next int64) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		for _, r := range s.from(base) {
			if r.Base >= next || !yield(Range{max(r.Base, base), min(r.Next, next)}) {
				return
			}
		}
	}
}

// add appends the offsets [base, next). It ignores those that are below the end of the last range.
func (s *Ranges) add(base, next int64) {
	if n := len(*s); n > 0 && base <= (*s)[n-1].Next {
		(*s)[n-1].Next = max(next, (*s)[n-1].Next)
	} else {
		*s = append(*s, Range{base, next})
	}
}
