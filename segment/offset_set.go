package segment

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// OffsetSet is a set of offsets. Its ranges are in order, are not empty, and don't touch each other.
type OffsetSet []format.OffsetRange

// NewOffsetSet returns the union of ranges, and overwrites them.
func NewOffsetSet(ranges ...format.OffsetRange) OffsetSet {
	slices.SortFunc(ranges, func(a, b format.OffsetRange) int { return cmp.Compare(a.First, b.First) })
	merged := ranges[:0]
	for _, r := range ranges {
		switch n := len(merged); {
		case r.First >= r.Next:
		case n > 0 && r.First <= merged[n-1].Next:
			merged[n-1].Next = max(merged[n-1].Next, r.Next)
		default:
			merged = append(merged, r)
		}
	}
	return merged
}

// OffsetsIn returns the set of the offsets [first, next).
func OffsetsIn(first, next core.Offset) OffsetSet {
	return NewOffsetSet(format.OffsetRange{First: first, Next: next})
}

// OffsetsOf returns the offsets that objects and pages cover.
func OffsetsOf(entries object.Entries) OffsetSet {
	ranges := make([]format.OffsetRange, len(entries))
	for i := range entries {
		ranges[i] = format.OffsetRange{First: entries[i].Base, Next: entries[i].Next}
	}
	return NewOffsetSet(ranges...)
}

// Contains reports whether the set has all offsets of a range.
func (s OffsetSet) Contains(r format.OffsetRange) bool {
	return r.First >= r.Next ||
		slices.ContainsFunc(s, func(o format.OffsetRange) bool { return o.First <= r.First && r.Next <= o.Next })
}

// Without returns the offsets that are not in another set.
func (s OffsetSet) Without(other OffsetSet) (rest OffsetSet) {
	for _, r := range s {
		for ; len(other) > 0 && other[0].First < r.Next; other = other[1:] {
			if r.First < other[0].First {
				rest = append(rest, format.OffsetRange{First: r.First, Next: other[0].First})
			}
			if r.First = max(r.First, other[0].Next); r.First >= r.Next {
				break
			}
		}
		if r.First < r.Next {
			rest = append(rest, r)
		}
	}
	return rest
}

// Intersect returns the offsets that are also in another set.
func (s OffsetSet) Intersect(other OffsetSet) OffsetSet { return s.Without(s.Without(other)) }

// EndBelow returns the end of the set's highest range below a limit, or 0.
func (s OffsetSet) EndBelow(limit core.Offset) core.Offset {
	for _, r := range slices.Backward(s) {
		if r.First < limit {
			return min(r.Next, limit)
		}
	}
	return 0
}

// String describes the set in a short text, for a log line.
func (s OffsetSet) String() string {
	switch len(s) {
	case 0:
		return "none"
	case 1:
		return fmt.Sprintf("[%d, %d)", s[0].First, s[0].Next)
	}
	return fmt.Sprintf("%d ranges in [%d, %d)", len(s), s[0].First, s[len(s)-1].Next)
}
