package port

import (
	"cmp"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
)

// Memory tracks the payload bytes that the shard holds, and the readers waiting for memory.
//
// Invariants: Pending is the total size of the batches in queued acks, held produces and
// dead-letter writes. Responses is the memory of the responses being read or sent, and counts each
// slab once.
type Memory struct {
	// Batches that are appended or held but not acked, and dead-letter writes that are not durable.
	Pending   int64
	Responses int64

	// Readers waiting for the shard's memory. Small reads have their own queue, because they can use memory
	// that large ones can't.
	waitingSmall, waitingLarge core.Queue[Reader]

	refused refusedReaders
}

// TrackMemory makes the shard ask every MemoryUser for its memory within about a second. The shard does
// that anyway after a change to a log. A part may call it before Start.
func (s *Shard) TrackMemory() {
	if !s.MemoryTracked.Load() {
		s.MemoryTracked.Store(true)
	}
}

// Reader reads records, and waits when the shard has no memory for them.
type Reader interface {
	// NextReadSize returns the size that the reader will pass to MayRead.
	NextReadSize() int64
	// ReadNow resumes the reader immediately, because it has waited longest.
	ReadNow()
}

// ConnectionReader reads records for a connection, and waits when the connection has used up its
// memory quota.
type ConnectionReader interface {
	// ReadLater schedules the reader to run again.
	ReadLater()
}

// Owner is notified when the batches of its response have been written to the socket.
type Owner interface{ Returned(bytes int64) }

// memoryQuotaMin fits the largest chunk or batch, including its slab.
const memoryQuotaMin = 2 << 20

// memoryQuota returns the most memory that one partition or connection can use: an eighth of the
// shard's, but at least one maximum-size batch, which could otherwise never be served.
func (s *Shard) memoryQuota() int64 { return max(s.Options.MemoryBytes/8, memoryQuotaMin) }

// PartitionQuota returns the memory limit for one partition's batches.
func (s *Shard) PartitionQuota() int64 { return cmp.Or(s.Options.PartitionBytes, s.memoryQuota()) }

// Admit returns an error if there is no memory for a new batch. The waiting argument is the size of
// the partition's unacknowledged batches. Half of the shard's memory is for incoming batches, and
// half for responses.
func (s *Shard) Admit(waiting, bytes int64) *proto.Error {
	if waiting > 0 && waiting+bytes > s.PartitionQuota() {
		return errOverloadedPartition
	}
	if s.Memory.Pending > 0 &&
		s.Memory.Pending+bytes > max(s.Options.MemoryBytes/2, memoryQuotaMin) {
		return ErrOverloadedTotal
	}
	return nil
}

// WaitForMemory queues a reader until sent responses have released memory.
func (s *Shard) WaitForMemory(r Reader) {
	s.Stats.MemoryWaits++
	if r.NextReadSize() > smallReadBytesMax {
		s.Memory.waitingLarge.Push(r)
	} else {
		s.Memory.waitingSmall.Push(r)
	}
}

// ReadersWaiting reports whether any reader is waiting for the shard's memory.
func (s *Shard) ReadersWaiting() bool {
	return s.Memory.waitingSmall.Len() > 0 || s.Memory.waitingLarge.Len() > 0
}

// WaitForConnection queues a reader until its connection's responses have released memory.
func (s *Shard) WaitForConnection(c *Connection, r ConnectionReader) {
	s.Stats.MemoryWaits++
	c.waiting.Push(r)
}

// refusedReaders wait because the store was too busy for their reads. The store doesn't announce when it has
// room again, so they retry after refusedRetry.
type refusedReaders struct {
	core.Queue[ConnectionReader]
	timer Timer
}

const refusedRetry = int64(10 * time.Millisecond)

// WaitForStore queues a reader whose read has failed with segment.ErrStoreBusy.
func (s *Shard) WaitForStore(r ConnectionReader) {
	s.Stats.MemoryWaits++
	q := &s.Memory.refused
	if q.Push(r); !q.timer.Armed {
		s.Wheel.Arm(&q.timer, q, s.Now+refusedRetry)
	}
}

// Expire retries the readers, oldest first.
func (q *refusedReaders) Expire() {
	for n := q.Len(); n > 0; n-- {
		q.Pop().ReadLater()
	}
}

// ReserveMemory charges response memory to a connection and the shard.
func (s *Shard) ReserveMemory(c *Connection, bytes int64) {
	s.Memory.Responses += bytes
	c.reservedBytes += bytes
}

// ReleaseMemory releases memory charged by ReserveMemory.
func (s *Shard) ReleaseMemory(c *Connection, bytes int64) {
	s.ReserveMemory(c, -bytes)
	c.resume()
	s.ReleaseConnection(c)
}

// AdjustMemory replaces a read's reservation with the memory that its result pins.
func (s *Shard) AdjustMemory(c *Connection, found, reserved int64) {
	s.ReserveMemory(c, found-reserved)
	if found < reserved {
		c.resume()
	}
}

// resumeMax limits how many readers waiting for memory are retried at a time.
const resumeMax = 16

// resume is called when a connection has released memory, and retries a limited number of its
// waiting readers. If the connection holds no more memory, it retries all of them, because there
// will be no later release to call resume again.
func (c *Connection) resume() {
	n := c.waiting.Len()
	if c.reservedBytes > 0 {
		n = min(n, resumeMax)
	}
	for ; n > 0; n-- {
		c.waiting.Pop().ReadLater()
	}
}

// ResumeReaders runs the readers that are waiting for the shard's memory, oldest first. It stops
// when there is not enough memory for the next reader or the more callback returns false. A reader
// whose connection has used up its quota moves to that connection's queue, so it does not block the
// others.
func (s *Shard) ResumeReaders(more func() bool) {
	for n := 0; n < resumeMax && more() && s.CanResumeReader(); n++ {
		s.resumableQueue().Pop().ReadNow()
	}
}

// CanResumeReader reports whether ResumeReaders has a reader to run.
func (s *Shard) CanResumeReader() bool { return s.ReadersWaiting() && s.resumableQueue() != nil }

// resumableQueue returns a queue whose first reader has enough memory, or nil. A small read that has become
// large is resumed too, so that it changes queues.
func (s *Shard) resumableQueue() *core.Queue[Reader] {
	small, large := &s.Memory.waitingSmall, &s.Memory.waitingLarge
	switch {
	case small.Len() > 0 && s.MayRead(min((*small.Front()).NextReadSize(), smallReadBytesMax)):
		return small
	case large.Len() > 0 && s.MayRead((*large.Front()).NextReadSize()):
		return large
	}
	return nil
}

var batchesPool = NewPool[mail.Batches]()

// Pinned returns the memory that a response keeps in use: its whole slabs, or its bytes if they are on the heap.
func Pinned(slabs []*core.Slab, bytes int) int64 {
	total := 0
	for _, slab := range slabs {
		total += len(slab.Bytes)
	}
	return int64(max(total, bytes))
}

// Pack moves a read's result into a response's batches. It swaps their slices to avoid allocating.
// The store has already merged small pieces of data, so the result fits in one socket write.
//
// The owner must have reserved the Pinned memory. The shard gets back the slabs that other responses pin too.
func (s *Shard) Pack(r *segment.Read, owner Owner) *mail.Batches {
	batches := batchesPool.Get(s)
	batches.Slices, r.Slices = r.Slices, batches.Slices[:0]
	batches.Slabs, r.Slabs = r.Slabs, batches.Slabs[:0]
	batches.Bytes, batches.Owner = r.Bytes, owner
	for _, slab := range batches.Slabs {
		if slab.Responses++; slab.Responses > 1 {
			s.Memory.Responses -= int64(len(slab.Bytes))
		}
	}
	return batches
}

// Unpin releases the slabs of a response's batches, and empties its slices.
func (s *Shard) Unpin(batches *mail.Batches) {
	for i, slab := range batches.Slabs {
		if slab.Responses--; slab.Responses > 0 {
			s.Memory.Responses += int64(len(slab.Bytes)) // the owner releases it, but it stays pinned
		}
		slab.Release()
		batches.Slabs[i] = nil
	}
	clear(batches.Slices)
	batches.Slices, batches.Slabs = batches.Slices[:0], batches.Slabs[:0]
}

// Unpack releases a response's batches.
func (s *Shard) Unpack(batches *mail.Batches) {
	s.Unpin(batches)
	*batches = mail.Batches{Slices: batches.Slices, Slabs: batches.Slabs}
	batchesPool.Put(s, batches)
}

// Returned releases batches that the reactor has sent, and notifies their owners.
func (s *Shard) Returned(batches *mail.Batches) {
	for batches != nil {
		owner, bytes, next := batches.Owner.(Owner), Pinned(batches.Slabs, batches.Bytes), batches.Next
		s.Unpack(batches)
		owner.Returned(bytes)
		batches = next
	}
}
