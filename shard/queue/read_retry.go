package queue

import "github.com/pulsemq/pulsemq/proto"

// awaitDisk makes the group read again after a disk error. As during an outage of the bucket, no
// attempt is counted and no job is skipped.
func (q *queueGroup) awaitDisk(err *proto.Error) {
	q.stall()
	q.failIdleConsumers(err)
}
