package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// Transactions leave gaps in the offsets: aborted records, and one offset after each transaction of
// a Kafka producer. A read shows them as empty batches. A gap that is followed by a job is settled
// by the delivery or scan that reads it. The gap at the end of the partition is never claimed, so it
// takes no room in a window and does not count as backlog.

// passFinalGap settles the gap at the end of the partition once every job before it is finished. It
// needs no worker, so an idle group does not make retention keep the gap.
func (q *queueGroup) passFinalGap() {
	p := q.partition
	start, end := p.RecordsEnd(), p.StableOffset()
	for _, v := range q.levels {
		low := core.Offset(v.window.Low())
		if start <= low && low < end && v.trimmed == 0 && !q.shard().Stopping {
			v.trimmed = end
			v.add(window.Op{Kind: window.Settle, Base: int64(low), Next: int64(end)})
		}
	}
}
