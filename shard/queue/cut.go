package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// cutBytesMin is the smallest delivery that is cut. Below it a worker costs more than the bytes.
const cutBytesMin = 16 << 10

// cut leaves out of a delivery's batches what is not leased. Members take the records of a large
// batch a few at a time, and each of them would be sent, and open, the whole batch again for each
// few.
type cut struct {
	batches *mail.Batches
	leases  []proto.LeasedRange
	done    cutDone
	filter  proto.BatchFilter
	out     []byte
}

// cutDone goes on with a delivery whose batches may be smaller.
type cutDone interface{ cutDone() }

// Run works on a worker. The delivery is left alone until Done.
func (c *cut) Run() {
	leases := c.leases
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
				c.out = nil // it is damaged, which the member finds
				return
			}
			if records == 0 {
				c.out = c.out[:before]
			}
			rest = after
		}
	}
}

// Done goes on with the delivery.
func (c *cut) Done() {
	if n := len(c.out); n > 0 && n < c.batches.Bytes {
		for i, slab := range c.batches.Slabs {
			slab.Release()
			c.batches.Slabs[i] = nil
		}
		clear(c.batches.Slices)
		c.batches.Slabs, c.batches.Slices, c.batches.Bytes = c.batches.Slabs[:0],
			append(c.batches.Slices[:0], c.out), n
	}
	c.done.cutDone()
}
