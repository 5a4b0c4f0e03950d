package window

import (
	"encoding/binary"
	"errors"

	"github.com/pulsemq/pulsemq/core"
)

// passed is a range of dead records below low with the same failure reason and attempt count. They
// block nothing. The range is kept until they are discarded or the log is trimmed.
type passed struct {
	base, next int64
	tag        uint32 // index of the failure reason in causes
	attempts   uint16
}

// placeBytes is the maximum size of a Place in a snapshot, excluding its text: 9+9+3+1+2 bytes.
const placeBytes = core.QueuePlacesBytesMax / core.QueuePlacesMax

// Place is a range of dead records below low.
type Place struct {
	Range
	Attempts uint16
	Reason   Reason
	Text     string
}

// keep remembers a dead record as low advances past it.
func (w *Window) keep(o int64, r *record) {
	w.passedCount++
	if n := len(w.passed); n > 0 {
		if l := &w.passed[n-1]; l.next == o && l.attempts == r.attempts &&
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
	w.passed = append(w.passed, passed{o, o + 1, r.tag, r.attempts})
}

// unpass forgets the dead records below low that are in [from, next).
func (w *Window) unpass(from, next int64) {
	if len(w.passed) == 0 || from >= next {
		return
	}
	var left []passed
	for _, p := range w.passed {
		base, end := max(p.base, from), min(p.next, next)
		if base >= end {
			left = append(left, p)
			continue
		}
		w.causes.release(p.tag, int(end-base))
		w.passedCount -= int(end - base)
		if p.base < base {
			left = append(left, passed{p.base, base, p.tag, p.attempts})
		}
		if end < p.next {
			left = append(left, passed{end, p.next, p.tag, p.attempts})
		}
	}
	w.passed = left
}

// ForgetPlaces forgets the oldest ranges of dead records below low, keeping no more than most.
func (w *Window) ForgetPlaces(most int) {
	if n := len(w.passed); n > most {
		w.unpass(w.passed[0].base, w.passed[n-most-1].next)
	}
}

// PlaceBytes returns the maximum snapshot size of the dead ranges, excluding their text.
func (w *Window) PlaceBytes() int { return placeBytes * len(w.passed) }

// Places returns the number of ranges of dead records below low.
func (w *Window) Places() int { return len(w.passed) }

// AppendPlaces appends up to most ranges of dead records, starting at offset from.
func (w *Window) AppendPlaces(list []Place, from int64, most int) []Place {
	for i := range w.passed {
		p := &w.passed[i]
		if p.next <= from {
			continue
		}
		if most--; most < 0 {
			break
		}
		c := &w.causes.list[p.tag]
		list = append(list, Place{Range{max(p.base, from), p.next}, p.attempts, c.reason, c.text})
	}
	return list
}

// Oldest returns the lowest tracked offset: the first dead record below low, or else low.
func (w *Window) Oldest() int64 {
	if len(w.passed) > 0 {
		return w.passed[0].base
	}
	return w.Low()
}

// PassDead advances low past any dead records at the start of the window. A window written by an
// earlier version may have some.
func (w *Window) PassDead() { w.advance() }

func (w *Window) appendPassed(b []byte) []byte {
	if len(w.passed) == 0 && w.flags() == 0 {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(w.passed)))
	behind := int64(0)
	for i := range w.passed {
		p := &w.passed[i]
		b = binary.AppendUvarint(b, uint64(p.base-behind))
		b = binary.AppendUvarint(b, uint64(p.next-p.base))
		b = binary.AppendUvarint(b, uint64(p.attempts))
		c := &w.causes.list[p.tag]
		b = appendReason(b, c.reason, c.text)
		behind = p.next
	}
	return b
}

// readPassed reads what appendPassed writes.
func (w *Window) readPassed(r *reader) {
	behind := int64(0)
	for n := r.uvarint(uint64(len(r.b))); n > 0 && r.err == nil; n-- {
		p := passed{base: behind + int64(r.uvarint(uint64(w.Low()-behind)))}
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
		p.tag = w.causes.addAll(reason, text, int(p.next-p.base))
		w.passed = append(w.passed, p)
		w.passedCount += int(p.next - p.base)
		behind = p.next
	}
}
