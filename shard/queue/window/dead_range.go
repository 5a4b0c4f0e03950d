package window

import (
	"encoding/binary"
	"errors"

	"github.com/pulsemq/pulsemq/core"
)

// deadRange is a range of permanently failed records before the window's start (low), all with the
// same failure reason and attempt count. They block nothing. The range is kept until they are
// discarded or the log is trimmed. A sparse window adds no ranges, because it keeps dead records in slots.
type deadRange struct {
	base, next int64
	tag        uint32 // index of the failure reason in causes
	attempts   uint16
}

// deadRangeBytes is the maximum size of a DeadRange in a snapshot, excluding its text: 9+9+3+1+2
// bytes.
const deadRangeBytes = core.QueuePositionsBytesMax / core.QueuePositionsMax

// DeadRange is a range of dead records below low.
type DeadRange struct {
	Range
	Attempts uint16
	Reason   Reason
	Text     string
}

// addDead remembers a dead record as low advances past it.
func (w *Window) addDead(o int64, r *record) {
	w.deadBelowLow++
	if n := len(w.deadRanges); n > 0 {
		if l := &w.deadRanges[n-1]; l.next == o && l.attempts == r.attempts &&
			w.causes.same(l.tag, r.tag) {
			if l.tag != r.tag {
				c := w.causes.list[r.tag]
				w.causes.release(r.tag, 1)
				w.causes.list[l.tag].records++
				w.causes.bytes += len(c.text)
			}
			l.next++
			return
		}
	}
	w.deadRanges = append(w.deadRanges, deadRange{o, o + 1, r.tag, r.attempts})
}

// removeDead forgets the dead records below low that are in [from, next).
func (w *Window) removeDead(from, next int64) {
	if len(w.deadRanges) == 0 || from >= next {
		return
	}
	var left []deadRange
	for _, p := range w.deadRanges {
		base, end := max(p.base, from), min(p.next, next)
		if base >= end {
			left = append(left, p)
			continue
		}
		w.causes.release(p.tag, int(end-base))
		w.deadBelowLow -= int(end - base)
		if p.base < base {
			left = append(left, deadRange{p.base, base, p.tag, p.attempts})
		}
		if end < p.next {
			left = append(left, deadRange{end, p.next, p.tag, p.attempts})
		}
	}
	w.deadRanges = left
}

// TrimDeadRanges forgets the oldest ranges of dead records below low, keeping at most limit.
func (w *Window) TrimDeadRanges(limit int) {
	if n := len(w.deadRanges); n > limit {
		w.removeDead(w.deadRanges[0].base, w.deadRanges[n-limit-1].next)
	}
}

// DeadRangeBytes returns the maximum snapshot size of the dead ranges, excluding their text.
func (w *Window) DeadRangeBytes() int { return deadRangeBytes * len(w.deadRanges) }

// DeadRangeCount returns the number of ranges of dead records below low.
func (w *Window) DeadRangeCount() int { return len(w.deadRanges) }

// AppendDeadRanges appends up to limit ranges of dead records, starting at offset from.
func (w *Window) AppendDeadRanges(list []DeadRange, from int64, limit int) []DeadRange {
	for i := range w.deadRanges {
		p := &w.deadRanges[i]
		if p.next <= from {
			continue
		}
		if limit--; limit < 0 {
			break
		}
		c := &w.causes.list[p.tag]
		list = append(list, DeadRange{Range{max(p.base, from), p.next}, p.attempts, c.reason, c.text})
	}
	if w.Sparse {
		return w.appendDeadSlots(list, from, limit)
	}
	return list
}

func (w *Window) appendDeadSlots(list []DeadRange, from int64, limit int) []DeadRange {
	first := len(list)
	for i, left := w.slotOf(from), w.byState[Dead]; i < w.high && left > 0; i++ {
		r := w.peek(i)
		if r.state != Dead {
			continue
		}
		left--
		reason, text := w.causes.of(r)
		if n := len(list); n > first &&
			list[n-1] == (DeadRange{Range{list[n-1].Base, r.offset}, r.attempts, reason, text}) {
			list[n-1].Next++
		} else if n-first < limit {
			list = append(list, DeadRange{Range{r.offset, r.offset + 1}, r.attempts, reason, text})
		} else {
			break
		}
	}
	return list
}

// Oldest returns the lowest tracked offset: the first of deadRanges, or else Start.
func (w *Window) Oldest() int64 {
	if len(w.deadRanges) > 0 {
		return w.deadRanges[0].base
	}
	return w.Start()
}

// SkipDead advances low past any dead records at the start of the window. A window written by an
// earlier version may have some.
func (w *Window) SkipDead() {
	w.noteChange()
	w.advance()
}

func (w *Window) encodeDeadRanges(b []byte) []byte {
	if len(w.deadRanges) == 0 && w.flags() == 0 {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(w.deadRanges)))
	previous := int64(0)
	for i := range w.deadRanges {
		p := &w.deadRanges[i]
		b = binary.AppendUvarint(b, uint64(p.base-previous))
		b = binary.AppendUvarint(b, uint64(p.next-p.base))
		b = binary.AppendUvarint(b, uint64(p.attempts))
		c := &w.causes.list[p.tag]
		b = appendReason(b, c.reason, c.text)
		previous = p.next
	}
	return b
}

// decodeDeadRanges reads what encodeDeadRanges writes.
func (w *Window) decodeDeadRanges(r *reader) {
	previous := int64(0)
	for n := r.uvarint(uint64(len(r.b))); n > 0 && r.err == nil; n-- {
		p := deadRange{base: previous + int64(r.uvarint(uint64(w.Low()-previous)))}
		p.next = p.base + int64(r.uvarint(uint64(w.Low()-p.base)))
		p.attempts = uint16(r.uvarint(AttemptsMax))
		reason, text := r.reason()
		if r.err != nil {
			return
		}
		if p.next == p.base {
			r.fail(errors.New("found an offset range without records"))
			return
		}
		p.tag = w.causes.add(reason, text, int(p.next-p.base))
		w.deadRanges = append(w.deadRanges, p)
		w.deadBelowLow += int(p.next - p.base)
		previous = p.next
	}
}
