package window

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Clone returns an independent copy of a window that has only applied ops. The two share each block's
// records until one of them needs to change them, so a new leader doesn't wait for a million records to
// be copied.
func (w *Window) Clone() *Window {
	core.Assert(w.gate == nil && w.byMark[free] == int(w.high-w.low), "only a committed window may be cloned")
	used := w.blocks[:(w.high+blockSlots-1)/blockSlots]
	for i := range used {
		used[i].shared = true
	}
	c := *w
	c.blocks, c.share = slices.Clone(used), share{}
	c.deadLettering.deltas = slices.Clone(w.deadLettering.deltas)
	c.causes.list, c.causes.spare = slices.Clone(w.causes.list), slices.Clone(w.causes.spare)
	c.errors.byOffset = maps.Clone(w.errors.byOffset)
	c.errors.texts = maps.Clone(w.errors.texts)
	c.handOffs.byOffset = maps.Clone(w.handOffs.byOffset)
	c.deadRanges = slices.Clone(w.deadRanges)
	c.Failures.ranges = slices.Clone(w.Failures.ranges)
	c.KeyFilter.words = slices.Clone(w.KeyFilter.words)
	c.Shrink()
	return &c
}

// writable returns the block's records, after copying them if they are shared.
func (b *block) writable() *[blockSlots]record {
	if b.shared {
		b.records, b.shared = new(*b.records), false
	}
	return b.records
}
