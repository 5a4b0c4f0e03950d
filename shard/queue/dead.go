package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A job is dead if it has failed permanently and can't be dead-lettered. It is kept until an operator
// requeues or discards it: first in its window (ADR 21), and later in the archive (package archive).

// discard queues the ops that settle the dead jobs in [from, next), and returns their number.
func (v *level) discard(from, next int64) int64 {
	return v.endDead(window.Settle, v.window.TakeDead, from, next)
}

// requeue queues the ops that run the dead jobs in [from, next) again, and returns their number.
func (v *level) requeue(from, next int64) int64 {
	if !v.window.Sparse {
		return 0
	}
	return v.endDead(window.Requeue, v.window.TakeRequeueable, from, next)
}

func (v *level) endDead(kind window.OpKind, take func(from, next int64) (base, end int64),
	from, next int64) (records int64) {
	for base, end := take(from, next); base < end; base, end = take(end, next) {
		v.add(window.Op{Kind: kind, Base: base, Next: end})
		records += end - base
	}
	return records
}

func requeues(op window.Op) bool { return op.Kind == window.Requeue }

// shedDead makes room in a window that is out of capacity by discarding its oldest dead jobs, if the topic has
// retention.unfinished=delete. A shortage of memory, which anyone can cause and which may pass, discards none.
func (v *level) shedDead() {
	w := v.window
	if v.shedding || w.Dead() == 0 || !w.Sparse || v.queue.partition.Topic.Config.RetentionUnfinished != core.UnfinishedDelete ||
		v.ownCapacity() > 0 {
		return
	}
	for _, r := range w.AppendDeadRanges(nil, w.Start(), queueGrantRecordsMax) {
		v.shedding = true
		v.discard(r.Base, r.Next)
	}
}
