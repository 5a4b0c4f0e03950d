package queue

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// hasRoom reports whether the group's windows may grow by some bytes.
func (q *queueGroup) hasRoom(growth int) bool {
	log := q.partition.Offsets
	return growth <= 0 || growth <= log.Table.QueueRoom(log.Growth)
}

// storeAtomically writes ops that add at most growth bytes to the windows, and calls done once they have
// been applied. They take effect together, whereas a turn's ordinary ops may be split among frames.
func (q *queueGroup) storeAtomically(ops []window.Op, growth int, done func(*proto.Error)) {
	w := &progress.Write{Header: q.header(), Ops: ops, Growth: max(0, growth)}
	body, previous := w.Header.Append(nil), int64(0)
	for i := range ops {
		body, previous = ops[i].Append(body, previous), ops[i].Next
	}
	w.Entry = offsetstate.Entry{Kind: offsetstate.Queue, Group: q.name, Queue: body}
	w.Waiter = progress.WaiterFunc(func(outcome offsetstate.Outcome, err *proto.Error) {
		switch {
		case err != nil:
		case outcome == offsetstate.Stale:
			err = progress.ErrLeasesEnded
		default:
			q.windowsChanged()
		}
		done(err)
	})
	q.partition.Offsets.Write(w)
}
