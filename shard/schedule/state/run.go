package state

import "github.com/pulsemq/pulsemq/core"

// Block is a log record that holds messages in delivery order.
type Block struct {
	Offset       core.Offset
	Count, Bytes int64
	Last         Position
}

// Location is a message's location in a run.
type Location struct {
	Block core.Offset
	Index int64
}

// Before reports whether p comes before q.
func (p Location) Before(q Location) bool {
	return p.Block < q.Block || p.Block == q.Block && p.Index < q.Index
}

// Run is a sorted list of messages. It grows at its end and is consumed from its start.
//
// Invariant: blocks ascend by offset and by position; every run in a Table has a message left.
type Run struct {
	ID           int64
	Blocks       []Block
	Count, Bytes int64 // remaining messages, and the size of their blocks
	consumed     int64 // messages consumed from the first block
}

// First returns the location of the first remaining message.
func (r *Run) First() Location { return Location{r.Blocks[0].Offset, r.consumed} }

// CountBefore returns the number of remaining messages before a location.
func (r *Run) CountBefore(to Location) int64 {
	n := -r.consumed
	for _, b := range r.Blocks {
		if b.Offset >= to.Block {
			if b.Offset == to.Block {
				n += to.Index
			}
			break
		}
		n += b.Count
	}
	return max(n, 0)
}

func (r *Run) add(b Block) {
	r.Blocks = append(r.Blocks, b)
	r.Count += b.Count
	r.Bytes += b.Bytes
}

// consume drops the messages before a location.
func (r *Run) consume(to Location) {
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
