package window

import (
	"iter"
	"math/bits"
	"slices"
	"sort"
)

// slot is a record's position in the window's memory. Slots are in offset order. A settled record
// gives up its slot at the next compaction, so an offset below High that has no slot is settled:
//
//	offset  7      8 ... 90,000   90,001  90,002
//	slot    0                     1       2
//	        waits  settled        leased  available
//
// Slots never leave the package, and only tidy and compact renumber them.
type slot int

const (
	blockSlots = 64

	// unusedSlotsMax bounds the slots that settled records keep. A compaction may have to move every
	// record, so a large window must not compact often.
	unusedSlotsMax = 1 << 15

	// spareBlocksMax bounds the empty blocks that a window keeps for reuse.
	spareBlocksMax = 2 * unusedSlotsMax / blockSlots
)

// class is a kind of record that a window can find without looking at the others.
type class uint8

const (
	classReady  class = iota // can be claimed now
	classLeased              // leased or settling
	classSettled
	classThrottled
	classCrashed // see alone.go
	classAlone
	classHistory // the first bit of a history; see extra_attempts.go

	classes          = classHistory + historyBits
	classInterrupted = classes - 1
)

// block holds consecutive slots and a summary of them. Searches and timers skip most blocks by their
// summaries, so waiting records cost them almost no time.
type block struct {
	records *[blockSlots]record
	gated   *[blockSlots]gated // nil without a gate
	bits    [classes]uint64

	// These are lower bounds.
	leaseDue    int64  // of lease deadlines and backoffs; monotonic
	delayDue    int64  // of the ends of delays; milliseconds
	throttleDue int64  // of the next tokens for throttled records; monotonic
	attempts    uint16 // of the attempt counts of ready records

	shared bool // another window may read the same records; see Clone
}

func (w *Window) block(i slot) *block { return &w.blocks[uint(i)/blockSlots] }

func (w *Window) at(i slot) *record { return &w.block(i).writable()[uint(i)%blockSlots] }

// peek is like at, but the record is read-only, and may not show later changes.
func (w *Window) peek(i slot) *record { return &w.block(i).records[uint(i)%blockSlots] }

func (i slot) bit() uint64 { return 1 << (uint(i) % blockSlots) }

func (w *Window) is(c class, i slot) bool { return w.block(i).bits[c]&i.bit() != 0 }

func (b *block) put(c class, i slot, member bool) {
	if b.bits[c] &^= i.bit(); member {
		b.bits[c] |= i.bit()
	}
}

// nextOf returns the first slot of a class at or after i, or high if there is none.
func (w *Window) nextOf(c class, i slot) slot {
	for ; i < w.high; i += blockSlots - i%blockSlots {
		if word := w.block(i).bits[c] >> (uint(i) % blockSlots); word != 0 {
			return i + slot(bits.TrailingZeros64(word))
		}
	}
	return w.high
}

// all iterates over the slots of a class.
func (w *Window) all(c class) iter.Seq[slot] {
	return func(yield func(slot) bool) {
		for i := w.nextOf(c, w.low); i < w.high && yield(i); {
			i = w.nextOf(c, i+1)
		}
	}
}

// blockEnd returns the slot after the last one that the window uses in the block of i.
func (w *Window) blockEnd(i slot) slot { return min(i+blockSlots-i%blockSlots, w.high) }

// offsetOf returns the offset of a slot from low to high, inclusive.
func (w *Window) offsetOf(i slot) int64 {
	if i < w.high {
		return w.peek(i).offset
	}
	return w.next
}

// slotOf returns the first slot whose offset is at least the given one, or high if there is none.
func (w *Window) slotOf(offset int64) slot {
	if offset >= w.next {
		return w.high
	}
	first := w.low
	if offset > w.next-int64(w.high-w.low) {
		first = w.high - slot(w.next-offset) // exact if no later record has given up its slot
	}
	if w.offsetOf(first) >= offset {
		return first
	}
	return first + slot(sort.Search(int(w.high-first), func(n int) bool {
		return w.peek(first+slot(n)).offset >= offset
	}))
}

// slots returns the slots of the records in [base, next).
func (w *Window) slots(base, next int64) (from, to slot) {
	if n := w.next - base; uint64(n-1) < uint64(w.high-w.low) && w.peek(w.high-slot(n)).offset == base {
		return w.high - slot(n), w.high - slot(min(n, max(0, w.next-next))) // every later record has a slot
	}
	return w.slotOf(base), w.slotOf(next)
}

// lookup returns the slot of a record, or false if the record has none.
func (w *Window) lookup(offset int64) (slot, bool) {
	i := w.slotOf(offset)
	return i, i < w.high && w.peek(i).offset == offset
}

// extendTo adds available records up to the offset next.
func (w *Window) extendTo(next int64) {
	for w.next < next {
		if w.gate == nil {
			w.pushRun(next, free, 0)
			return
		}
		i, r := w.push()
		w.set(i, r, Available, free, true)
	}
}

// push adds a slot for the record at High, which the caller must pass to set.
func (w *Window) push() (slot, *record) {
	w.noteChange()
	i, b := w.high, w.lastBlock()
	r := w.at(i)
	*r = record{offset: w.next}
	if w.gate != nil {
		if b.gated == nil {
			b.gated = new([blockSlots]gated)
		}
		*w.gated(i) = gated{}
	}
	w.byState[Available]++
	w.byMark[free]++
	w.high++
	w.next++
	return i, r
}

// pushRun adds available records up to the offset next, a block at a time. They are ready if they have
// no mark. The window must have no gate.
func (w *Window) pushRun(next int64, m mark, tag uint32) {
	w.noteChange()
	for w.next < next {
		b, first := w.lastBlock(), int(w.high%blockSlots)
		n := int(min(next-w.next, int64(blockSlots-first)))
		records := b.writable()
		for j := range n {
			records[first+j] = record{offset: w.next + int64(j), tag: tag, mark: m}
		}
		if m == free {
			b.bits[classReady] |= (uint64(1)<<n - 1) << first
			b.attempts, w.readyCount, w.first = 0, w.readyCount+n, min(w.first, w.high)
		}
		w.byState[Available] += n
		w.byMark[m] += n
		w.high, w.next = w.high+slot(n), w.next+int64(n)
	}
}

// lastBlock returns the block of the slot high, and adds it if necessary.
func (w *Window) lastBlock() *block {
	if int(w.high) == len(w.blocks)*blockSlots {
		w.blocks = append(w.blocks, block{records: new([blockSlots]record), leaseDue: never, delayDue: never})
	}
	return w.block(w.high)
}

// forget removes a settled or dead record from the counters.
func (w *Window) forget(i slot) {
	b, r := w.block(i), w.at(i)
	w.byState[r.state]--
	w.byMark[r.mark]--
	b.bits[classSettled] &^= i.bit()
	b.bits[classCrashed] &^= i.bit()
	b.bits[classAlone] &^= i.bit()
	if h := b.bits[classHistory:]; h[0]|h[1]|h[2]|h[3] != 0 {
		w.setHistory(i, 0)
	}
}

// tidy reclaims the slots of settled records once there are enough of them. It takes constant
// amortized time, and has no effect on the window's durable state.
func (w *Window) tidy() {
	if w.low >= blockSlots && w.low >= min(w.high-w.low, unusedSlotsMax) {
		w.recycleBlocks()
	}
	if settled := w.byState[Settled]; w.Sparse &&
		settled > min(int(w.high-w.low)-settled+4*blockSlots, unusedSlotsMax) {
		w.compact(w.compactionStart())
	}
}

// recycleBlocks moves the blocks below low to the end.
func (w *Window) recycleBlocks() {
	n, used := int(w.low/blockSlots), w.blocks[:(w.high+blockSlots-1)/blockSlots]
	slices.Reverse(used[:n])
	slices.Reverse(used[n:])
	slices.Reverse(used)
	by := slot(n * blockSlots)
	w.low, w.high, w.first = w.low-by, w.high-by, w.first-by
	if g := w.gate; g != nil {
		g.admitted = max(g.admitted-by, w.low)
	}
	if len(w.blocks) > len(used)+spareBlocksMax {
		w.blocks = slices.Clone(used)
	}
}

// compactionStart returns a slot after which at least half of the settled slots are. Most records
// are settled soon after their first delivery, so older waiting records rarely have to move.
func (w *Window) compactionStart() slot {
	n, left := (w.high-1)/blockSlots, w.byState[Settled]/2
	for ; n >= 0 && (left > 0 || w.blocks[n].bits[classSettled] != 0); n-- {
		left -= bits.OnesCount64(w.blocks[n].bits[classSettled])
	}
	return max(w.low, (n+1)*blockSlots)
}

// compact drops the settled slots at or after from. A window that is not sparse keeps one for each
// run, because its format counts them.
func (w *Window) compact(from slot) {
	var unread int64
	if w.gate != nil {
		unread = w.Unread()
	}
	to := from
	for i := from; i < w.high; i++ {
		if w.at(i).state == Settled && (w.Sparse || to > from && w.at(to-1).state == Settled) {
			w.forget(i)
			continue
		}
		if i != to {
			w.move(i, to)
		}
		to++
	}
	w.high, w.first = to, min(w.first, from)
	if g := w.gate; g != nil {
		g.admitted, g.settled = w.slotOf(unread), 0
	}
}

// move moves a record to an unused slot.
func (w *Window) move(i, to slot) {
	*w.at(to) = *w.at(i)
	if w.gate != nil {
		*w.gated(to) = *w.gated(i)
	}
	a, b := w.block(i), w.block(to)
	for c := range classes {
		if a.bits[c]&i.bit() != 0 {
			a.bits[c] &^= i.bit()
			b.bits[c] |= to.bit()
		}
	}
	b.leaseDue, b.delayDue = min(a.leaseDue, b.leaseDue), min(a.delayDue, b.delayDue)
	b.throttleDue, b.attempts = min(a.throttleDue, b.throttleDue), min(a.attempts, b.attempts)
}

// Shrink frees the memory of an empty window.
func (w *Window) Shrink() {
	if w.low == w.high {
		w.blocks, w.low, w.high, w.first = nil, 0, 0, 0
		if w.gate != nil {
			w.gate.admitted = 0
			w.gate.dropSpare()
		}
	}
}

// compactionDivisor limits how often a window that is not sparse is compacted: more than
// 1/compactionDivisor of its slots must be newly settled.
const compactionDivisor = 16

// TakeCompaction reports whether enough of a gated window has been settled to justify a Compact op.
// If so, it resets the count.
func (w *Window) TakeCompaction() bool {
	if w.Sparse || min(w.gate.settled, w.byState[Settled]) <= w.Records()/compactionDivisor {
		return false
	}
	w.gate.settled = 0
	return true
}
