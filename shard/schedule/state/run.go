package state

import "github.com/pulsemq/pulsemq/core"

// Block is one record of the log that holds messages in the order of delivery.
type Block struct {
	Offset       core.Offset
	Count, Bytes int64
	Last         Position
}

// Place is where a message lies in a run.
type Place struct {
	Block core.Offset
	Index int64
}

// Before says whether p lies before q.
func (p Place) Before(q Place) bool {
	return p.Block < q.Block || p.Block == q.Block && p.Index < q.Index
}

// Run is a sorted list of messages. It grows at its end and is consumed from its start.
//
// Invariant: blocks ascend in offsets and in positions; a run of a Table has a message left.
type Run struct {
	ID           int64
	Blocks       []Block
	Count, Bytes int64 // the messages that are left, and their blocks
	consumed     int64 // of the first block
}

// First is where the first message lies that is left.
func (r *Run) First() Place { return Place{r.Blocks[0].Offset, r.consumed} }

func (r *Run) add(b Block) {
	r.Blocks = append(r.Blocks, b)
	r.Count += b.Count
	r.Bytes += b.Bytes
}

// consume drops what lies before a place.
func (r *Run) consume(to Place) {
	for len(r.Blocks) > 0 && r.First().Before(to) {
		b := r.Blocks[0]
		if b.Offset == to.Block && to.Index < b.Count {
			r.Count -= to.Index - r.consumed
			r.consumed = to.Index
			return
		}
		r.Count -= b.Count - r.consumed
		r.Bytes -= b.Bytes
		r.Blocks, r.consumed = r.Blocks[1:], 0
	}
}
