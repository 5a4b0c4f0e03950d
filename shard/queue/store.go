package queue

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// atomicOps is an entry whose ops take effect together. A turn's ordinary ops may be split among frames.
type atomicOps struct {
	progress.Write
	queue *queueGroup
	done  func(*proto.Error)
}

// hasRoom reports whether the group's windows may grow by some bytes.
func (q *queueGroup) hasRoom(growth int) bool {
	log := q.partition.Offsets
	return growth <= 0 || growth <= log.Table.QueueRoom(log.Growth)
}

// storeAtomically writes ops that add at most growth bytes to the windows, and calls done once they have
// been applied.
func (q *queueGroup) storeAtomically(ops []window.Op, growth int, done func(*proto.Error)) {
	w := &atomicOps{queue: q, done: done}
	w.Waiter, w.Header, w.Ops, w.Growth = w, q.header(), ops, max(0, growth)
	body, previous := w.Header.Append(nil), int64(0)
	for i := range ops {
		body, previous = ops[i].Append(body, previous), ops[i].Next
	}
	w.Entry = offsetstate.Entry{Kind: offsetstate.Queue, Group: q.name, Queue: body}
	q.partition.Offsets.Write(&w.Write)
}

// Written reports the outcome.
func (w *atomicOps) Written(_ *progress.Write, outcome offsetstate.Outcome) {
	if outcome == offsetstate.Stale {
		w.done(progress.ErrLeasesEnded)
		return
	}
	w.queue.windowsChanged()
	w.done(nil)
}

// Failed reports that the entry was lost.
func (w *atomicOps) Failed(_ *progress.Write, err *proto.Error) { w.done(err) }
