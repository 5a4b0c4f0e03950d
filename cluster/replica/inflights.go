package replica

import "github.com/pulsemq/pulsemq/core"

// inflights tracks the unacked batches sent to a node on one connection. Acks arrive in any order.
type inflights struct {
	entries ring[sentEntry]
	batches ring[sentBatch] // the oldest has sequence number first
	first   uint64
	dropped uint64 // number of entries in earlier batches
}

const (
	// inflightEntriesMax and inflightBatchesMax limit the data in flight to one node. They apply in
	// addition to the connection's own flow control.
	inflightEntriesMax = 1 << 17
	inflightBatchesMax = 1 << 14
)

// sentEntry is an entry in flight.
type sentEntry struct {
	slot          Slot
	followerIndex uint32 // index into partition.followers
	stream        uint32
	index         core.Index
	next          core.Offset // the offset after its records
}

// sentBatch is a batch in flight.
type sentBatch struct {
	begin        uint64 // position of its first entry, counted from the start of the connection
	entries      int
	catchUpBytes int // catch-up bytes in the batch
	tick         int // Replicator.ticks when it was sent
	acked        bool
}

func (f *inflights) reset() {
	*f = inflights{entries: ring[sentEntry]{items: f.entries.items},
		batches: ring[sentBatch]{items: f.batches.items}, first: 1}
}

func (f *inflights) full(more int) bool {
	return f.entries.count+more > inflightEntriesMax || f.batches.count >= inflightBatchesMax
}

func (f *inflights) add(entries []sentEntry, catchUpBytes, tick int) {
	*f.batches.push() = sentBatch{begin: f.dropped + uint64(f.entries.count), entries: len(entries),
		catchUpBytes: catchUpBytes, tick: tick}
	for _, n := range entries {
		*f.entries.push() = n
	}
}

// ack marks a batch as acked and returns it, or nil if it is unknown or already acked.
func (f *inflights) ack(sequence uint64) *sentBatch {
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

// entry returns the i-th entry of a batch.
func (f *inflights) entry(b *sentBatch, i int) *sentEntry {
	return f.entries.at(int(b.begin-f.dropped) + i)
}

// dropAcked drops the acked batches at the front of the queue.
func (f *inflights) dropAcked() {
	for f.batches.count > 0 && f.batches.at(0).acked {
		n := f.batches.at(0).entries
		f.batches.drop(1)
		f.entries.drop(n)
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
