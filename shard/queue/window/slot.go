package window

import "slices"

// slot numbers the entries of a window, without gaps. An entry is one record or, after a
// compaction, any number of settled records. A long-waiting record therefore costs two slots, no
// matter how many records after it are settled:
//
//	offset  7      8 ... 90,000   90,001  90,002
//	slot    7      8              9       10
//	        waits  settled        leased  available
//
// Unsettled records in adjacent slots have adjacent offsets. Slots never leave the package.
type slot int64

// compactionDivisor limits how often a window is compacted. A compaction scans every slot, so more
// than 1/compactionDivisor of them must be newly settled.
const compactionDivisor = 16

// offsetOf returns the first offset of a slot at or after low.
func (w *Window) offsetOf(i slot) int64 {
	if n := uint64(i - w.low); n < uint64(len(w.offsets)) {
		return w.offsets[n]
	}
	return int64(i) + w.shift
}

// slotOf returns the slot that holds or will hold an offset, or low for offsets below the window.
func (w *Window) slotOf(offset int64) slot {
	if offset >= int64(w.low)+int64(len(w.offsets))+w.shift {
		return slot(offset - w.shift)
	}
	n, found := slices.BinarySearch(w.offsets, offset)
	if !found && n > 0 {
		n--
	}
	return w.low + slot(n)
}

// slots returns the window's slots that hold the unsettled records in [base, next).
func (w *Window) slots(base, next int64) (from, to slot) {
	if w.shift == 0 {
		return max(slot(base), w.low), min(slot(next), w.high)
	}
	return w.slotOf(base), min(w.slotOf(next), w.high)
}

// width returns the number of records in a slot.
func (w *Window) width(i slot) int64 { return w.offsetOf(i+1) - w.offsetOf(i) }

// widen sets the number of records that a slot represents. All later slots must hold one each.
func (w *Window) widen(i slot, records int64) {
	for j := w.low + slot(len(w.offsets)); j <= i; j++ {
		w.offsets = append(w.offsets, w.offsetOf(j))
	}
	w.shift += records - 1
}

// TakeCompaction reports whether enough of a gated window has been settled to justify a Compact op.
// If so, it resets the count.
func (w *Window) TakeCompaction() bool {
	if min(w.gate.settled, w.byState[Settled]) <= w.Records()/compactionDivisor {
		return false
	}
	w.gate.settled = 0
	return true
}

// compact merges each run of settled slots into one slot.
func (w *Window) compact() {
	was, g := *w, w.gate
	w.offsets, w.shift = nil, was.Low()-int64(w.low)
	w.high, w.first = w.low, w.low
	for i := was.low; i < was.high; w.high++ {
		*w.at(w.high) = *w.at(i)
		w.setReady(w.high, w.setReady(i, false))
		if g != nil {
			*g.at(w.high) = *g.at(i)
		}
		base := was.offsetOf(i)
		for i++; i < was.high && w.at(w.high).state == Settled && w.at(i).state == Settled; i++ {
			w.byState[Settled]--
			w.byMark[free]--
		}
		if records := was.offsetOf(i) - base; records > 1 {
			w.widen(w.high, records)
		}
	}
	if g != nil {
		g.admitted, g.settled = w.slotOf(was.Unread()), 0
		w.relink()
	}
}
