package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// filterBytesMin is the smallest delivery worth filtering. Below it, the background job costs more
// than the bytes it saves.
const filterBytesMin = 16 << 10

// batchFilter removes unleased records from a delivery's batches. Consumers take the records of a
// large batch a few at a time, and would otherwise receive and decode the whole batch each time.
type batchFilter struct {
	shard   *port.Shard
	batches *mail.Batches
	leases  []proto.LeasedRange
	owner   filterOwner
	filter  proto.BatchFilter
	out     []byte
}

// filterOwner continues a delivery after its batches have been filtered.
type filterOwner interface{ filterDone() }

// Run filters the batches on a worker goroutine. The shard leaves the delivery alone until Done.
func (c *batchFilter) Run() {
	leases := c.leases
	c.filter.PositionsOnly = true
	leased := func(r *proto.Record) bool {
		for len(leases) > 0 && leases[0].NextOffset <= r.Offset {
			leases = leases[1:]
		}
		return len(leases) > 0 && leases[0].BaseOffset <= r.Offset
	}
	for _, rest := range c.batches.Slices {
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
	if n := len(c.out); n > 0 && n < c.batches.Bytes {
		c.shard.Unpin(c.batches)
		c.batches.Slices, c.batches.Bytes = append(c.batches.Slices, c.out), n
	}
	c.owner.filterDone()
}
