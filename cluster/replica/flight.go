package replica

import "github.com/pulsemq/pulsemq/core"

// flight is what a node has been sent on one connection and has not acked. Acks come in any order.
type flight struct {
	notes   ring[note]
	batches ring[sent] // the first one has the sequence first
	first   uint64
	dropped uint64 // notes of batches before it
}

const (
	// notesMax and batchesMax bound what is under way to one node, beside the credit.
	notesMax   = 1 << 17
	batchesMax = 1 << 14
)

// note is an entry that is under way.
type note struct {
	slot   Slot
	other  uint32 // of partition.others
	stream uint32
	index  core.Index
	next   core.Offset // behind its records
}

// sent is a batch that is under way.
type sent struct {
	begin  uint64 // its first note, counted from the first one of the connection
	notes  int
	copied int // bytes that were read for a follower that is behind
	acked  bool
}

func (f *flight) reset() {
	*f = flight{notes: ring[note]{items: f.notes.items},
		batches: ring[sent]{items: f.batches.items}, first: 1}
}

func (f *flight) full(more int) bool {
	return f.notes.count+more > notesMax || f.batches.count >= batchesMax
}

func (f *flight) add(notes []note, copied int) {
	*f.batches.push() = sent{begin: f.dropped + uint64(f.notes.count), notes: len(notes),
		copied: copied}
	for _, n := range notes {
		*f.notes.push() = n
	}
}

// ack finds a batch that was not acked before, or nil.
func (f *flight) ack(sequence uint64) *sent {
	if sequence < f.first || sequence-f.first >= uint64(f.batches.count) {
		return nil
	}
	b := f.batches.at(int(sequence - f.first))
	if b.acked {
		return nil
	}
	b.acked = true
	return b
}

// note is the i-th note of a batch.
func (f *flight) note(b *sent, i int) *note { return f.notes.at(int(b.begin-f.dropped) + i) }

// land forgets the batches that are acked, as far as all before them are.
func (f *flight) land() {
	for f.batches.count > 0 && f.batches.at(0).acked {
		n := f.batches.at(0).notes
		f.batches.drop(1)
		f.notes.drop(n)
		f.dropped += uint64(n)
		f.first++
	}
}

// ring is a queue in one piece of memory, which grows while it has to.
type ring[T any] struct {
	items       []T
	from, count int
}

func (r *ring[T]) push() *T {
	if r.count == len(r.items) {
		items := make([]T, max(16, 2*len(r.items)))
		n := copy(items, r.items[r.from:])
		copy(items[n:], r.items[:r.from])
		r.items, r.from = items, 0
	}
	r.count++
	return r.at(r.count - 1)
}

func (r *ring[T]) at(i int) *T { return &r.items[(r.from+i)&(len(r.items)-1)] }

func (r *ring[T]) drop(n int) {
	if r.count -= n; n > 0 {
		r.from = (r.from + n) & (len(r.items) - 1)
	}
}
