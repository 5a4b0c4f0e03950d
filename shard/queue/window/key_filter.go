package window

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

const (
	// A key filter has from 1<<filterBitsMin to 1<<filterBitsMax words. The largest mistakes about one in
	// six other keys for one of a million.
	filterBitsMin = 4
	filterBitsMax = 17

	// filterHeaderBytes is the maximum size of a KeyFilter in a snapshot, excluding its words.
	filterHeaderBytes = 9 + 1

	// NotedRecordsMax bounds the records that one NoteKeys op covers.
	NotedRecordsMax = 8192
)

// KeyFilter is a stored Bloom filter of the keys of a window's older records. A new leader can deliver the
// records of all other keys before it has read the older ones again (docs/adr/0020-queue-order-and-limits.md).
//
// Invariant: the filter has the key of every record below Below that has not ended.
type KeyFilter struct {
	Below    int64
	words    []uint32 // the length is 0 or a power of two
	ones     int      // bits that are set
	reserved int      // words that an op in flight will allocate; in memory only
}

// fingerprint reduces a key's hash to the 32 bits that an op stores.
func fingerprint(hash uint64) uint32 { return uint32(hash * 0x9e3779b97f4a7c15 >> 32) }

// locate returns the word of a fingerprint, and its three bits in that word.
func (f *KeyFilter) locate(x uint32) (word *uint32, mask uint32) {
	return &f.words[uint64(x)*uint64(len(f.words))>>32], 1<<(x&31) | 1<<(x>>5&31) | 1<<(x>>10&31)
}

// MayHave reports whether a record below Below may have a key hash. 0 means no key.
func (f *KeyFilter) MayHave(hash uint64) bool {
	if hash == 0 || f.words == nil {
		return false
	}
	word, mask := f.locate(fingerprint(hash))
	return *word&mask == mask
}

// Bytes returns an upper bound on the filter's size in a snapshot.
func (f *KeyFilter) Bytes() int {
	if words := max(len(f.words), f.reserved); words > 0 {
		return filterHeaderBytes + 4*words
	}
	return 0
}

// crowded reports whether the filter has so many keys, of old or current records, that it should be rebuilt.
func (f *KeyFilter) crowded() bool {
	return f.ones > 21*len(f.words) || f.ones > 8*len(f.words) && len(f.words) < 1<<filterBitsMax
}

// NextKeyNote returns the NoteKeys op that is due, if any. That is an op that removes a filter which the
// window no longer needs, or one that covers more records. The latter is due once recordsMin admitted records
// wait after Below, if the filter fits in room more bytes. Fewer are added once they are old or the window is idle,
// because a new leader may need to index a whole segment to read them.
func (w *Window) NextKeyNote(recordsMin, room int) (op Op, due bool) {
	f := &w.KeyFilter
	if op = (Op{Kind: NoteKeys, Base: w.Start(), Next: w.Start()}); len(f.words) > 4*w.Size() {
		return op, true
	}
	if recordsMin = max(recordsMin, 1<<filterBitsMin); w.gate == nil || !w.Sparse || w.Size()-w.Records() < recordsMin {
		return op, false
	}
	i, to, words := w.slotOf(f.Below), w.unread(), len(f.words)
	unfinished := int(to-i) - w.byState[Settled] // a lower bound
	few := unfinished-w.Records() < recordsMin
	idle, old := w.Records() == 0 && unfinished > 0, w.next-w.offsetOf(i) >= NotedRecordsMax
	if few && (words == 0 || i >= to || !idle && !old) {
		return op, false
	}
	if i == w.low || f.crowded() {
		i, words = w.low, 1<<min(max(bits.Len(uint(min(w.gate.count, w.Size()))), filterBitsMin), filterBitsMax)
	} else {
		op.Base = f.Below
	}
	if 4*(words-len(f.words)) > max(0, room) {
		return op, false
	}
	var text []byte
	from := i
	for previous := (*key)(nil); i < min(to, from+NotedRecordsMax); i++ {
		if w.gated(i).hold == unread && !w.peek(i).state.ended() || w.peek(i).mark == closing {
			break // its key may be unknown, as for a dead record that is being requeued
		}
		if few && (w.is(classReady, i) || w.peek(i).mark != free) {
			break // it will probably end soon
		}
		if k := w.key(i); k != nil && k != previous {
			text, previous = binary.BigEndian.AppendUint32(text, fingerprint(k.hash)), k
		}
	}
	if i == from {
		return op, false
	}
	w.noteChange()
	f.reserved = words
	op.Next, op.Attempts, op.Text = w.offsetOf(i), uint16(bits.TrailingZeros(uint(words))), string(text)
	return op, true
}

// noteKeys applies a NoteKeys op. It adds the op's records to the window, so that a new leader finds them there.
func (w *Window) noteKeys(op *Op) {
	f := &w.KeyFilter
	switch f.reserved = 0; {
	case op.Next == op.Base:
		*f = KeyFilter{}
		return
	case !w.Sparse || op.Base > max(f.Below, w.Start()):
		return
	case op.Base <= w.Start():
		*f = KeyFilter{words: make([]uint32, 1<<op.Attempts)}
	}
	if op.Next > w.next {
		w.makeRoom(op)
	}
	f.Below = min(op.Next, w.next)
	for rest := []byte(op.Text); len(rest) >= 4; rest = rest[4:] {
		word, mask := f.locate(binary.BigEndian.Uint32(rest))
		f.ones += bits.OnesCount32(mask &^ *word)
		*word |= mask
	}
}

// PassUnread moves Unread past a record, as SeekUnread does, and adds the record to the window if it is new.
func (w *Window) PassUnread() { w.read() }

func (f *KeyFilter) append(b []byte) []byte {
	b = append(binary.AppendUvarint(b, uint64(f.Below)), byte(bits.TrailingZeros(uint(len(f.words)))))
	for _, word := range f.words {
		b = binary.BigEndian.AppendUint32(b, word)
	}
	return b
}

func (f *KeyFilter) read(r *reader, high int64) {
	f.Below = int64(r.uvarint(uint64(high)))
	words := 1 << r.uvarint(filterBitsMax)
	if len(r.b) < 4*words {
		r.fail(errors.New("the filter of keys is truncated"))
		return
	}
	f.words = make([]uint32, words)
	for i := range f.words {
		f.words[i], r.b = binary.BigEndian.Uint32(r.b), r.b[4:]
		f.ones += bits.OnesCount32(f.words[i])
	}
}
