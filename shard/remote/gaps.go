package remote

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/object"
)

// Records that are corrupt on every replica are uploaded as a gap. A rewrite may leave out only records
// that the bucket lacks too, because the bucket may have their last intact copy.

// skippable returns the offsets that an export can leave out without losing the bucket's copy of them.
func (s *session) skippable() segment.OffsetSet {
	if !s.rewrites.running {
		return segment.OffsetSet{{Next: math.MaxInt64}}
	}
	notUploaded := segment.OffsetSet{{First: s.Manifest.Next, Next: math.MaxInt64}}
	return segment.NewOffsetSet(slices.Concat(notUploaded, s.Manifest.Gaps, s.verified.missing.lost)...)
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
