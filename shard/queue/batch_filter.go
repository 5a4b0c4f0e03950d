package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// filterBytesMin is the smallest delivery worth filtering. Below it, the background job costs more
// than the bytes it saves.
const filterBytesMin = 16 << 10

// batchFilter removes unleased records from a delivery's batches. Consumers take the records of a
// large batch a few at a time, and would otherwise receive and decode the whole batch each time.
type batchFilter struct {
	grant  *grant
	filter proto.BatchFilter
	out    []byte
}

// Run filters the batches on a worker goroutine. The shard leaves the delivery alone until Done.
func (c *batchFilter) Run() {
	leases := c.grant.leased.Ranges
	c.filter.PositionsOnly = true
	leased := func(r *proto.Record) bool {
		for len(leases) > 0 && leases[0].NextOffset <= r.Offset {
			leases = leases[1:]
		}
		return len(leases) > 0 && leases[0].BaseOffset <= r.Offset
	}
	for _, rest := range c.grant.batches.Slices {
		for len(rest) > 0 {
			batch, after, err := proto.NextBatch(rest)
			core.Assert(err == nil, "a log read must return whole batches")
			before, records := len(c.out), 0
			if c.out, records, err = c.filter.Append(c.out, batch, core.DecompressedBytesMax,
				leased); err != nil {
				c.out = nil // the batch is corrupt, which the consumer will detect
				return
			}
			if records == 0 {
				c.out = c.out[:before]
			}
			rest = after
		}
	}
}

// Done swaps in the filtered batches if they are smaller, and continues the delivery.
func (c *batchFilter) Done() {
	g, q := c.grant, c.grant.consumer.queue
	if n := len(c.out); n > 0 && n < g.batches.Bytes {
		q.shard().Unpin(g.batches)
		g.batches.Slices, g.batches.Bytes = append(g.batches.Slices, c.out), n
	}
	g.consumer.subscription.AdjustReservation(&g.Delivery, port.Pinned(g.batches.Slabs, g.batches.Bytes))
	g.end(g.level.removed || q.partition.Retired || q.shard().Stopping)
}
