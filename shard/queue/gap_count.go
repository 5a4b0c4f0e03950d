package queue

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
)

const (
	// gapsMax bounds the entries of a gapCounter. Beyond that, neighbors are merged.
	gapsMax = 512

	// gapReadBytesMax bounds what a gapCounter reads each time that a group's depth is requested.
	gapReadBytesMax = 32 << 20
)

// gapCounter reads the backlog after a group's windows to find the offsets without a job, so that they
// don't count toward the queue's depth. Those are the gaps that transactions leave, and the records that
// the group's filter skips. It reads each batch once, and only when somebody asks for the depth. Offsets
// that it has not reached count as jobs, except for the share that the filter has recently skipped.
type gapCounter struct {
	queue  *queueGroup
	gaps   []gap // ascending
	first  int64 // with a filter, the offsets below this were offloaded before they were read
	next   int64 // the first offset that has not been read
	read   segment.Read
	busy   bool
	budget int // bytes

	selector *selector // the group's; a new filter gets a new counter
	matched  int64     // records in read
	queued   bool      // it is in Shard.counters
}

// gap says how many of the offsets in [base, next) have no job.
type gap struct{ base, next, offsets int64 }

// jobsAfterWindow returns the jobs that the window has not reached. Without a filter, it is an upper bound.
func (v *level) jobsAfterWindow() int64 {
	from := v.window.High()
	to := max(from, int64(v.queue.partition.LagEnd(core.Offset(from))))
	jobs := to - from
	if c := v.queue.gaps; c != nil {
		for _, g := range c.gaps {
			jobs -= max(0, g.offsets-max(0, from-g.base)-max(0, g.next-to))
		}
		jobs -= v.queue.filter.sample.skipped(to-max(from, c.next)) + v.queue.filter.sample.skipped(min(c.first, to)-from)
	}
	return jobs
}

// countGaps continues the search for gaps in the background.
func (q *queueGroup) countGaps() {
	if q.partition.Transactions == nil && q.filter.selector == nil {
		return
	}
	if q.gaps == nil {
		q.gaps = &gapCounter{queue: q, selector: q.filter.selector}
	}
	c, from := q.gaps, int64(math.MaxInt64)
	for _, v := range q.levels {
		from = min(from, v.window.High())
	}
	c.gaps = slices.DeleteFunc(c.gaps, func(g gap) bool { return g.next <= from })
	c.next, c.budget = max(c.next, from), gapReadBytesMax
	c.resume()
}

// resume continues reading. The counters of filtered groups take turns, so that together they occupy only
// one worker goroutine.
func (c *gapCounter) resume() {
	switch m := c.queue.shard(); {
	case c.selector == nil:
		c.readNext()
	case !c.queued:
		if c.queued, m.counters = true, append(m.counters, c); len(m.counters) == 1 {
			m.countNext()
		}
	}
}

// countNext starts the first waiting counter that has something to read.
func (m *Shard) countNext() {
	for len(m.counters) > 0 && !m.counters[0].readNext() {
		m.counters[0].queued, m.counters[0] = false, nil
		m.counters = m.counters[1:]
	}
}

// readNext starts a read, and reports whether it did.
func (c *gapCounter) readNext() bool {
	p, r := c.queue.partition, &c.read
	if c.busy || c.budget <= 0 || c.queue.gaps != c || p.Retired || p.shard.Stopping {
		return false
	}
	if local := int64(max(p.Replica.LogStartOffset(), p.OffloadedEnd())); c.next < local { // metrics download nothing
		if c.next = local; c.selector != nil {
			c.first, c.gaps = local, c.gaps[:0]
		}
	}
	if c.next >= int64(p.RecordsEnd()) || !p.shard.HasReadMemory(queueGrantBytes) {
		return false
	}
	c.busy = true
	p.shard.Memory.Responses += queueGrantBytes
	r.Offset, r.Limit = core.Offset(c.next), p.StableOffset()
	r.BytesMax, r.Owner = queueGrantBytes, c
	p.Read(r)
	return true
}

// ReadDone notes the gaps that were read. It ignores an error, which a delivery will run into.
func (c *gapCounter) ReadDone(r *segment.Read) {
	c.budget -= max(r.Bytes, queueGrantBytes)
	switch {
	case r.Err != nil || r.Next <= r.Offset:
		c.budget = 0
	case c.selector == nil:
		for b := range expiry.Batches(r) {
			if b.Count() > 0 {
				c.add(b.BaseOffset(), b.BaseOffset()-c.next)
				c.add(b.NextOffset(), 0)
			}
		}
		c.add(int64(r.Next), int64(r.Next)-c.next)
	case c.queue.shard().Ports.Workers.Submit(c):
		return
	default:
		c.budget = 0
	}
	c.endRead()
}

// Run applies the filter on a worker goroutine. The shard leaves read and matched alone until Done.
func (c *gapCounter) Run() {
	var records proto.RecordIterator
	c.matched = 0
	for b := range expiry.Batches(&c.read) {
		if b.Count() == 0 || records.Reset(b, core.DecompressedBytesMax) != nil {
			continue
		}
		for records.Next() {
			if r := records.Record(); r.Offset >= int64(c.read.Offset) && c.selector.selects(b, r) {
				c.matched++
			}
		}
	}
}

// Done notes the records that the filter skips as a single gap.
func (c *gapCounter) Done() {
	if r := &c.read; c.queue.gaps == c {
		c.queue.filter.sample.add(matchSample{offsets: int64(r.Next - r.Offset), matched: c.matched})
		c.add(int64(r.Next), int64(r.Next)-c.next-c.matched)
	}
	c.endRead()
}

func (c *gapCounter) endRead() {
	c.read.Release()
	c.queue.shard().Memory.Responses -= queueGrantBytes
	c.busy = false
	if m := c.queue.shard(); c.selector != nil {
		m.counters = append(m.counters[1:], c)
		m.countNext()
	} else {
		c.readNext()
	}
}

// add moves on to the offset next. The given number of the offsets before it have no job.
func (c *gapCounter) add(next, offsets int64) {
	if next <= c.next {
		return
	}
	if offsets > 0 {
		if len(c.gaps) == gapsMax {
			c.mergeGaps()
		}
		c.gaps = append(c.gaps, gap{c.next, next, offsets})
	}
	c.next = next
}

// mergeGaps frees about half of the entries. It keeps them evenly sized, because the depth is too high by
// up to one entry's jobs while the window passes through it.
func (c *gapCounter) mergeGaps() {
	spanMax, merged := (c.next-c.gaps[0].base)/(gapsMax/4), c.gaps[:1]
	for _, g := range c.gaps[1:] {
		if last := &merged[len(merged)-1]; g.next-last.base <= spanMax {
			last.next, last.offsets = g.next, last.offsets+g.offsets
		} else {
			merged = append(merged, g)
		}
	}
	c.gaps = merged
}
