package queue

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// readRetriesMax is how often a queue group stalls and reads again after a disk error, before the jobs count as
// corrupt. That takes about five seconds. The limit keeps one bad block from stopping the other jobs.
const readRetriesMax = 250

// readRetries counts a group's retries since a disk error.
type readRetries struct {
	count  int
	offset core.Offset // of the last read that failed
}

// retriesRead reports whether a read that failed with CORRUPT_RECORD will be repeated, and stalls the group if so.
func (q *queueGroup) retriesRead(r *segment.Read) bool {
	if corrupt, ok := errors.AsType[*segment.CorruptError](r.Err); !ok || !corrupt.DiskError {
		return false
	}
	if q.stalled { // the reads of several workers count as one attempt
		return true
	}
	if q.retries.count == readRetriesMax {
		q.retries.count = 0
		return false
	}
	q.retries = readRetries{q.retries.count + 1, r.Offset}
	q.stall()
	return true
}

// observe resets the count once the offset that failed has been read.
func (c *readRetries) observe(r *segment.Read) {
	if r.Err == nil && r.Offset <= c.offset && c.offset < r.Next {
		c.count = 0
	}
}
