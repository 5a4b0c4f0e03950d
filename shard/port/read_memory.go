package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// This file decides which reads get memory. A read returns at least one batch, whatever size was requested, so
// it is checked twice: before it starts, and again when its size is known. See ADR 10.

const (
	// readBytesMin is the size below which a shorter read from disk saves no memory.
	readBytesMin = 32 << 10
	// smallReadBytesMax is the largest read that can use the last of the shard's memory. It is the size of a
	// queue's usual delivery.
	smallReadBytesMax = 256 << 10
)

func (s *Shard) responseBytesMax() int64 { return max(s.Options.MemoryBytes/2, memoryQuotaMin) }

// HasReadMemory reports whether the shard has the memory to read that many more bytes for its own use.
func (s *Shard) HasReadMemory(bytes int64) bool {
	return s.Memory.Responses == 0 || s.Memory.Responses+bytes <= s.responseBytesMax()
}

// MayRead reports whether the shard has the memory to read that many more bytes for a client.
func (s *Shard) MayRead(bytes int64) bool { return s.fitsShard(s.Memory.Responses, bytes) }

// fitsShard reports whether a client's read fits if other reads and responses hold the given memory. Large reads
// leave an eighth of the budget to small ones. A batch counts as at most half of the budget, because it would
// otherwise need an idle shard.
func (s *Shard) fitsShard(held, bytes int64) bool {
	budget := s.responseBytesMax()
	if bytes <= smallReadBytesMax {
		return held+bytes <= budget
	}
	return held+min(bytes, budget/2) <= max(budget-budget/8, memoryQuotaMin)
}

// connectionQuota returns the memory limit of a connection's responses. It shrinks with the cube of the
// fraction that other connections leave free. Memory can't be taken back from a client that reads slowly, and
// with this curve, a hundred such clients in a row still leave an eighth of it. While a reader waits for
// the shard's memory, every connection is limited to one read at a time.
func (s *Shard) connectionQuota(c *Connection) int64 {
	if s.ReadersWaiting() {
		return 0
	}
	free := min(1, 1-float64(s.Memory.Responses-c.reservedBytes)/float64(s.responseBytesMax()))
	return int64(float64(s.memoryQuota()) * free * free * free)
}

// ReadSize lowers the size of a read, so that its slab fits in the connection's quota.
func (s *Shard) ReadSize(c *Connection, bytes int64) int64 {
	return min(bytes, max(s.connectionQuota(c)/2, readBytesMin))
}

// HasReadMemoryFor reports whether a connection's memory quota allows reading that many more bytes.
func (s *Shard) HasReadMemoryFor(c *Connection, bytes int64) bool {
	return c.reservedBytes == 0 || c.reservedBytes+bytes <= s.connectionQuota(c)
}

// ExpectedSize raises the size of a read if the connection's last read returned more than was requested.
func (c *Connection) ExpectedSize(bytes int64) int64 { return max(bytes, c.oversizedBytes) }

// ReserveRead reserves the memory for a read of a requested size, and returns the amount.
func (s *Shard) ReserveRead(c *Connection, bytes int64) int64 {
	reserved := c.ExpectedSize(segment.ReadMemory(int(bytes)))
	s.ReserveMemory(c, reserved)
	return reserved
}

// AdmitResult reports whether there is memory to send the result of a read, which it may move to a smaller slab.
// If not, the caller must drop the result and start again. The next attempt then waits for enough memory.
func (s *Shard) AdmitResult(c *Connection, r *segment.Read, reserved int64) bool {
	pinned := Pinned(r.Slabs, r.Bytes)
	needed := min(pinned, int64(core.SlabClassBytes(r.Bytes)))
	c.oversizedBytes = 0
	if r.Bytes > r.BytesMax {
		c.oversizedBytes = needed
	}
	switch {
	case s.resultFits(c, pinned, reserved):
		return true
	case !s.resultFits(c, needed, reserved):
		c.oversizedBytes = needed
	case s.CompactResult(r):
		return true
	default:
		c.oversizedBytes = pinned
	}
	return false
}

// resultFits reports whether a result can replace its reservation. One result may take a connection over its
// quota, because the connection's small reads could otherwise keep a large batch waiting forever.
func (s *Shard) resultFits(c *Connection, bytes, reserved int64) bool {
	if bytes <= reserved {
		return true
	}
	return c.reservedBytes-reserved <= max(0, s.connectionQuota(c)) && s.fitsShard(s.Memory.Responses-reserved, bytes)
}

// CompactResult copies the result of a read to the smallest slab that holds it. It returns false if there is none.
func (s *Shard) CompactResult(r *segment.Read) bool {
	slab := s.Ports.Slabs.Get(r.Bytes)
	if slab == nil {
		return false
	}
	batches := slab.Bytes[:0]
	for _, slice := range r.Slices {
		batches = append(batches, slice...)
	}
	r.Replace(batches)
	r.Slabs = append(r.Slabs, slab)
	return true
}
