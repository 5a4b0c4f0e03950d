package replica

import "github.com/pulsemq/pulsemq/core"

// flight tracks the unacked batches sent to a node on one connection. Acks arrive in any order.
type flight struct {
	notes   ring[note]
	batches ring[sent] // the oldest has sequence number first
	first   uint64
	dropped uint64 // number of notes in earlier batches
}

const (
	// notesMax and batchesMax limit the data in flight to one node, in addition to the credit.
	notesMax   = 1 << 17
	batchesMax = 1 << 14
)

// note is an entry in flight.
type note struct {
	slot   Slot
	other  uint32 // index into partition.others
	stream uint32
	index  core.Index
	next   core.Offset // the offset after its records
}

// sent is a batch in flight.
type sent struct {
	begin  uint64 // position of its first note, counted from the start of the connection
	notes  int
	copied int // catch-up bytes in the batch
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

// ack marks a batch as acked and returns it, or nil if it is unknown or already acked.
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

// land drops the acked batches at the front of the queue.
func (f *flight) land() {
	for f.batches.count > 0 && f.batches.at(0).acked {
		n := f.batches.at(0).notes
		f.batches.drop(1)
		f.notes.drop(n)
		f.dropped += uint64(n)
		f.first++
	}
}

// ring is a queue in a circular buffer that grows as needed.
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
