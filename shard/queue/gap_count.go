package queue

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
)

const (
	// gapsMax bounds the entries of a gapCounter. Beyond that, neighbors are merged.
	gapsMax = 512

	// gapReadBytesMax bounds what a gapCounter reads each time that a group's depth is requested.
	gapReadBytesMax = 32 << 20
)

// gapCounter reads the backlog after a group's windows to find the gaps that transactions have left in
// it, so that they don't count toward the queue's depth. It reads each batch once, and only when
// somebody asks for the depth. Offsets that it has not reached count as jobs.
type gapCounter struct {
	queue  *queueGroup
	gaps   []gap // ascending
	next   int64 // the first offset that has not been read
	read   segment.Read
	busy   bool
	budget int // bytes
}

// gap says how many of the offsets in [base, next) have no job.
type gap struct{ base, next, offsets int64 }

// jobsAfterWindow returns an upper bound on the jobs that the window has not reached.
func (v *level) jobsAfterWindow() int64 {
	from := v.window.High()
	to := int64(v.queue.partition.LagEnd(core.Offset(from)))
	jobs := to - from
	if c := v.queue.gaps; c != nil {
		for _, g := range c.gaps {
			jobs -= max(0, g.offsets-max(0, from-g.base)-max(0, g.next-to))
		}
	}
	return jobs
}

// countGaps continues the search for gaps in the background.
func (q *queueGroup) countGaps() {
	if q.partition.Transactions == nil {
		return
	}
	if q.gaps == nil {
		q.gaps = &gapCounter{queue: q}
	}
	c, from := q.gaps, int64(math.MaxInt64)
	for _, v := range q.levels {
		from = min(from, v.window.High())
	}
	c.gaps = slices.DeleteFunc(c.gaps, func(g gap) bool { return g.next <= from })
	c.next, c.budget = max(c.next, from), gapReadBytesMax
	c.readNext()
}

func (c *gapCounter) readNext() {
	p, r := c.queue.partition, &c.read
	c.next = max(c.next, int64(p.Replica.LogStartOffset()), int64(p.OffloadedEnd())) // metrics download nothing
	if c.busy || c.budget <= 0 || c.queue.gaps != c || p.Retired || p.shard.Stopping ||
		c.next >= int64(p.RecordsEnd()) || !p.shard.HasReadMemory(queueGrantBytes) {
		return
	}
	c.busy = true
	p.shard.Memory.Responses += queueGrantBytes
	r.Offset, r.Limit = core.Offset(c.next), p.StableOffset()
	r.BytesMax, r.Owner = queueGrantBytes, c
	p.Read(r)
}

// ReadDone notes the gaps that were read. It ignores an error, which a delivery will run into.
func (c *gapCounter) ReadDone(r *segment.Read) {
	if r.Err == nil && r.Next > r.Offset {
		eachBatch(r.Slices, func(b proto.Batch) {
			if b.Count() > 0 {
				c.addGapUntil(b.BaseOffset())
				c.next = max(c.next, b.NextOffset())
			}
		})
		c.addGapUntil(int64(r.Next))
		c.budget -= max(r.Bytes, queueGrantBytes)
	} else {
		c.budget = 0
	}
	r.Release()
	c.queue.shard().Memory.Responses -= queueGrantBytes
	c.busy = false
	c.readNext()
}

func (c *gapCounter) addGapUntil(next int64) {
	if next <= c.next {
		return
	}
	if len(c.gaps) == gapsMax {
		for i := range gapsMax / 2 {
			a, b := c.gaps[2*i], c.gaps[2*i+1]
			c.gaps[i] = gap{a.base, b.next, a.offsets + b.offsets}
		}
		c.gaps = c.gaps[:gapsMax/2]
	}
	c.gaps, c.next = append(c.gaps, gap{c.next, next, next - c.next}), next
}
