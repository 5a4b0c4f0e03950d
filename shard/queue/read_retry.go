package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// readRetryMax limits the backoff after disk errors. A stalled group doesn't expire leases either.
const readRetryMax = time.Second

// awaitDisk makes the group read again after a disk error. As during an outage of the bucket, no
// attempt is counted and no job is skipped. The wait doubles while errors keep coming.
func (q *queueGroup) awaitDisk(err *proto.Error) {
	if now := q.shard().Now; now >= q.wakeup.readRetryAt { // all reads of one round count as one error
		if now-q.wakeup.readRetryAt > int64(readRetryMax) {
			q.wakeup.readBackoff = 0
		}
		q.wakeup.readBackoff = min(max(2*q.wakeup.readBackoff, stallDuration), readRetryMax)
		q.wakeup.readRetryAt = now + int64(q.wakeup.readBackoff)
	}
	q.stall()
	q.failIdleConsumers(err)
}
