package cold

import "github.com/pulsemq/pulsemq/core"

// turns is a queue of items in which the partitions take turns.
//
// Invariant: order has each queue of byPartition once, and none of them is empty.
type turns struct {
	byPartition map[core.PartitionID]*core.Queue[*item]
	order       core.Queue[*core.Queue[*item]]
}

func (t *turns) push(it *item) {
	q := t.byPartition[it.partition]
	if q == nil {
		if t.byPartition == nil {
			t.byPartition = make(map[core.PartitionID]*core.Queue[*item])
		}
		q = new(core.Queue[*item])
		t.byPartition[it.partition] = q
		t.order.Push(q)
	}
	q.Push(it)
}

// front returns the item whose turn it is, or nil.
func (t *turns) front() *item {
	if t.order.Len() == 0 {
		return nil
	}
	return *(*t.order.Front()).Front()
}

// pop removes the front item, and passes the turn to the next partition.
func (t *turns) pop() {
	q := t.order.Pop()
	if it := q.Pop(); q.Len() == 0 {
		delete(t.byPartition, it.partition)
	} else {
		t.order.Push(q)
	}
}
