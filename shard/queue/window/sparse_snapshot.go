package window

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/pulsemq/pulsemq/core"
)

// The snapshot of a sparse window lists only its unsettled records:
//
//	entries u32 | entries | settled records after the last entry: uvarint
//	entry  settled records before it * 2: uvarint | word u64 | text
//	       or: settled records before it * 2 + 1: uvarint | repeats uvarint
//	word   state u3 | attempts u16 | if available or reserved: history u45
//	       | if delayed, and so not interrupted: history u3, time u42
//	       | if dead-lettering or dead: next sequence minus its own u30, reason u4, length of the text u11
//
// The second form stands for adjacent records that repeat the state of the previous one, with the next
// sequence numbers if they are being dead-lettered. A word has a fixed size, so a record that is in
// the window always fits in the snapshot, whatever happens to it later.

const (
	// EntryBytes is the maximum size of an entry, excluding its text. A large gap before it takes
	// less than one more byte for each gapPerByte records.
	EntryBytes = 2 + 8
	gapPerByte = 1 << 13

	sparseSizeMax = core.ProgressBytesMax / EntryBytes

	detailBits = 45
	timeBits   = 42
	reasonBits = 4
	lengthBits = 11
)

// Constraints of the word. Converting a negative constant to uint fails to compile.
const (
	_ = uint(1<<reasonBits - reasons)
	_ = uint(1<<lengthBits - 1 - core.SettleReasonBytesMax)
)

// entriesBytes returns an upper bound on the size of the entries.
func (w *Window) entriesBytes() int {
	n := w.Size()
	return 4 + binary.MaxVarintLen64 + n*EntryBytes + int(min((w.next-w.Start())/gapPerByte, 8*int64(n)))
}

// appendEntries appends the slots below end, which cover the offsets below next.
func (w *Window) appendEntries(b []byte, end slot, next int64) []byte {
	start, entries, at := len(b), uint32(0), w.Start()
	b = append(b, 0, 0, 0, 0)
	repeat := durable{state: Settled}
	for i := w.low; i < end; {
		if w.peek(i).state == Settled {
			i++
			continue
		}
		d, base := w.durable(i), w.peek(i).offset
		gap := uint64(base - at)
		if at = base + 1; d != repeat {
			b = binary.BigEndian.AppendUint64(binary.AppendUvarint(b, 2*gap), w.word(&d))
			b, repeat, i = append(b, d.text...), d.repeated(), i+1
		} else {
			for i, repeat = i+1, d.repeated(); i < end && w.peek(i).offset == at && w.durable(i) == repeat; i++ {
				at, repeat = at+1, repeat.repeated()
			}
			b = binary.AppendUvarint(binary.AppendUvarint(b, 2*gap+1), uint64(at-base))
		}
		entries++
	}
	binary.BigEndian.PutUint32(b[start:], entries)
	return binary.AppendUvarint(b, uint64(next-at))
}

// repeated returns the state of a record that repeats d.
func (d durable) repeated() durable {
	if d.state == DeadLettering {
		d.at++
	}
	return d
}

func (w *Window) word(d *durable) uint64 {
	detail := uint64(d.reason)<<lengthBits | uint64(len(d.text))
	switch d.state {
	case Available, Reserved:
		detail = uint64(d.history)
	case Delayed:
		detail = uint64(d.history)<<timeBits | min(uint64(d.at), 1<<timeBits-1)
	case DeadLettering:
		detail |= min(w.nextSequence-uint64(d.at), 1<<(detailBits-reasonBits-lengthBits)-1) <<
			(reasonBits + lengthBits)
	}
	return (uint64(d.state)<<16|uint64(d.attempts))<<detailBits | detail
}

var errEntry = errors.New("found an invalid entry for an unfinished job")

// readEntries reads what appendEntries writes.
func (w *Window) readEntries(r *reader) {
	entries := binary.BigEndian.Uint32([]byte{r.u8(), r.u8(), r.u8(), r.u8()})
	var d durable
	for ; entries > 0 && r.err == nil; entries-- {
		head, records := r.uvarint(2*w.offsetsLeft()+1), uint64(1)
		if head%2 == 0 {
			d = w.readWord(r)
		} else {
			records = r.uvarint(sparseSizeMax)
		}
		w.next += int64(head / 2)
		if w.high == 0 && head > 0 || records > min(uint64(sparseSizeMax-w.high), w.offsetsLeft()) ||
			d.state == DeadLettering && (d.at < 0 || uint64(d.at)+records > w.nextSequence) {
			r.fail(errEntry)
		}
		for ; records > 0 && r.err == nil; records-- {
			w.restore(d)
			d = d.repeated()
		}
	}
	w.next += int64(r.uvarint(w.offsetsLeft()))
}

// offsetsLeft returns how far High can rise without the risk of an overflow.
func (w *Window) offsetsLeft() uint64 { return uint64(max(0, math.MaxInt64-sparseSizeMax-w.next)) }

func (w *Window) readWord(r *reader) durable {
	word := r.u64()
	d := durable{state: State(word >> (detailBits + 16)), attempts: uint16(word >> detailBits)}
	detail := int64(word & (1<<detailBits - 1))
	switch d.state {
	case Available, Reserved:
		d.history = history(detail & (1<<historyBits - 1))
	case Delayed:
		d.history, d.at = history(detail>>timeBits), detail&(1<<timeBits-1)
	case DeadLettering:
		d.at = int64(w.nextSequence) - detail>>(reasonBits+lengthBits)
		fallthrough
	case Dead:
		n := int(detail & (1<<lengthBits - 1))
		d.reason = Reason(detail >> lengthBits & (1<<reasonBits - 1))
		if d.reason >= reasons || n > min(len(r.b), core.SettleReasonBytesMax) {
			r.fail(errEntry)
			break
		}
		d.text, r.b = string(r.b[:n]), r.b[n:]
	default:
		r.fail(errEntry)
	}
	return d
}
