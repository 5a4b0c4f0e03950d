package replica

import "github.com/pulsemq/pulsemq/core"

// inflights tracks the unacked batches sent to a node on one connection. Acks arrive in any order.
type inflights struct {
	entries core.Queue[sentEntry]
	batches core.Queue[sentBatch] // the oldest has sequence number first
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
	f.entries.Skip(f.entries.Len())
	f.batches.Skip(f.batches.Len())
	f.first, f.dropped = 1, 0
}

func (f *inflights) full(more int) bool {
	return f.entries.Len()+more > inflightEntriesMax || f.batches.Len() >= inflightBatchesMax
}

func (f *inflights) add(entries []sentEntry, catchUpBytes, tick int) {
	f.batches.Push(sentBatch{begin: f.dropped + uint64(f.entries.Len()), entries: len(entries),
		catchUpBytes: catchUpBytes, tick: tick})
	for _, n := range entries {
		f.entries.Push(n)
	}
}

// ack marks a batch as acked and returns it, or nil if it is unknown or already acked.
func (f *inflights) ack(sequence uint64) *sentBatch {
	if sequence < f.first || sequence-f.first >= uint64(f.batches.Len()) {
		return nil
	}
	b := f.batches.At(int(sequence - f.first))
	if b.acked {
		return nil
	}
	b.acked = true
	return b
}

// entry returns the i-th entry of a batch.
func (f *inflights) entry(b *sentBatch, i int) *sentEntry {
	return f.entries.At(int(b.begin-f.dropped) + i)
}

// dropAcked drops the acked batches at the front of the queue.
func (f *inflights) dropAcked() {
	for f.batches.Len() > 0 && f.batches.Front().acked {
		n := f.batches.Front().entries
		f.batches.Skip(1)
		f.entries.Skip(n)
		f.dropped += uint64(n)
		f.first++
	}
}
