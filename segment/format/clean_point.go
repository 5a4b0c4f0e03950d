package format

import "github.com/pulsemq/pulsemq/core"

// CleanPoint records the result of a durable compaction: at Time, the log had at most one record
// per key below offset Next. Time is in nanoseconds on core.SteadyClock.
//
// A reader that started after Time never saw the removed records. A reader that started earlier and
// kept reading has seen every tombstone below Next by the time the tombstone retention has passed
// since Time. Those tombstones may then be dropped.
//
// Retention counts from the compaction, not from the tombstone's own timestamp, because a reader
// can see the old value until it is compacted away.
type CleanPoint struct {
	Next core.Offset
	Time int64
}

// CleanPoints is the history of a partition's compactions, oldest first. Unused entries are zero.
// Next and Time increase, and the last used entry shows how far the log is compacted.
type CleanPoints [8]CleanPoint

func (c *CleanPoints) used() int {
	n := 0
	for n < len(c) && c[n].Time != 0 {
		n++
	}
	return n
}

// Next is the offset up to which the log is clean.
func (c *CleanPoints) Next() core.Offset {
	if n := c.used(); n > 0 {
		return c[n-1].Next
	}
	return 0
}

// Droppable is the offset below which tombstones have been kept long enough.
func (c *CleanPoints) Droppable(now, retention int64) core.Offset {
	next := core.Offset(0)
	for _, p := range c[:c.used()] {
		if now-p.Time >= retention {
			next = p.Next
		}
	}
	return next
}

// Add returns the history with one more compaction. Within the tombstone retention period, points
// are kept at least a sixth of that period apart. If the new point is too close to the
// second-to-last point, the new point replaces the last one. A tombstone may therefore be kept up
// to a sixth of the period longer, but is never dropped early.
func (c CleanPoints) Add(next core.Offset, now, retention int64) CleanPoints {
	n := c.used()
	if n > 0 {
		last := c[n-1]
		// A clock that went back must not make points look older than they are.
		now = max(now, last.Time)
		next = max(next, last.Next)
		if next == last.Next {
			return c
		}
	}
	// Of the points that are old enough, only the newest matters.
	for n > 1 && now-c[1].Time >= retention {
		copy(c[:], c[1:n])
		c[n-1] = CleanPoint{}
		n--
	}
	switch {
	case n > 1 && now-c[n-2].Time < retention/6, n == len(c):
		c[n-1] = CleanPoint{next, now}
	default:
		c[n] = CleanPoint{next, now}
	}
	return c
}
