package remote

import (
	"cmp"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// Records that are corrupt on every replica are uploaded as a gap. A rewrite may leave out only records
// that the bucket lacks too, because the bucket may have their last intact copy.

// offsetRanges is a set of offsets. Its ranges are in order, and don't touch each other.
type offsetRanges []format.OffsetRange

// mergeRanges returns the union of ranges, and overwrites them.
func mergeRanges(ranges []format.OffsetRange) offsetRanges {
	slices.SortFunc(ranges, func(a, b format.OffsetRange) int { return cmp.Compare(a.First, b.First) })
	merged := ranges[:0]
	for _, r := range ranges {
		if n := len(merged); n > 0 && r.First <= merged[n-1].Next {
			merged[n-1].Next = max(merged[n-1].Next, r.Next)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

// contain reports whether the set has all offsets of a range.
func (s offsetRanges) contain(r format.OffsetRange) bool {
	return r.First >= r.Next ||
		slices.ContainsFunc(s, func(o format.OffsetRange) bool { return o.First <= r.First && r.Next <= o.Next })
}

// endBelow returns the end of the set's highest range below a limit, or 0.
func (s offsetRanges) endBelow(limit core.Offset) core.Offset {
	for _, r := range slices.Backward(s) {
		if r.First < limit {
			return min(r.Next, limit)
		}
	}
	return 0
}

// skippable returns the offsets that an export can leave out without losing the bucket's copy of them.
func (s *session) skippable() offsetRanges {
	if !s.rewrites.running {
		return offsetRanges{{Next: math.MaxInt64}}
	}
	notUploaded := offsetRanges{{First: s.Manifest.Next, Next: math.MaxInt64}}
	return mergeRanges(slices.Concat(notUploaded, s.Manifest.Gaps, s.verified.missing.lost))
}

// addGaps records in the draft manifest which offsets an object leaves out. Its export may also have
// skipped offsets after its end.
func (m *manifestWriter) addGaps(u *upload) {
	for _, g := range u.skipped {
		if g.Next <= u.entry.Next && len(m.draft.Gaps) < object.GapsMax {
			m.draft.Gaps = append(m.draft.Gaps, g)
		}
	}
}
