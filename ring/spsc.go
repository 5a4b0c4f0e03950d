package ring

import (
	"math/bits"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
)

// cacheLinePadBytes is the padding that prevents false sharing. It is two cache lines, because
// common CPUs prefetch lines in pairs.
const cacheLinePadBytes = 128

// SPSC is a bounded queue for exactly one producer thread and one consumer
// thread. The zero value is not usable; call NewSPSC.
//
// Each side keeps a copy of the other's position and refreshes it only when the
// copy says "full" or "empty", so that in steady flow the shared lines move
// between the cores once per batch and not once per value.
type SPSC[T any] struct {
	slots []T
	mask  uint64
	_     [cacheLinePadBytes]byte

	// The consumer's line. head <= tail always; head is the next slot to pop.
	head       atomic.Uint64
	headNext   uint64 // the consumer's own copy of head
	cachedTail uint64 // a past value of tail
	_          [cacheLinePadBytes]byte

	// The producer's line. tail is the next slot to publish;
	// tail <= tailNext <= head + len(slots).
	tail       atomic.Uint64
	tailNext   uint64 // the producer's own position, staged values included
	cachedHead uint64 // a past value of head
	_          [cacheLinePadBytes]byte
}

// NewSPSC returns an empty ring that holds at least capacity values: capacity is
// rounded up to a power of two.
func NewSPSC[T any](capacity int) *SPSC[T] {
	core.Assert(capacity > 0 && capacity <= 1<<31, "a ring holds between 1 and 2^31 values")
	return NewSPSCIn(make([]T, Slots(capacity)))
}

// Slots is how many slots a ring needs to hold capacity values.
func Slots(capacity int) int { return 1 << bits.Len(uint(capacity-1)) }

// NewSPSCIn returns an empty ring that uses the given slots. Their number must be a power of two.
func NewSPSCIn[T any](slots []T) *SPSC[T] {
	core.Assert(bits.OnesCount(uint(len(slots))) == 1, "the number of slots in a ring must be a power of two")
	return &SPSC[T]{slots: slots, mask: uint64(len(slots) - 1)}
}

// Cap is the number of values the ring can hold.
func (r *SPSC[T]) Cap() int { return len(r.slots) }

// Len returns the number of values that are published but not yet popped. The result may be stale,
// but only in the safe direction: it is an upper bound for the producer, and a lower bound for the
// consumer. For other threads it is only a hint.
func (r *SPSC[T]) Len() int {
	// Head is read first: tail only grows, so the difference is never negative.
	head := r.head.Load()
	tail := r.tail.Load()
	return int(tail - head)
}

// Push adds and publishes a value, or returns false if the ring is full. Producer only.
func (r *SPSC[T]) Push(value T) bool {
	if !r.Stage(value) {
		return false
	}
	r.tail.Store(r.tailNext)
	return true
}

// Stage adds a value without publishing it. Publish then makes all staged values visible with one
// store. Producer only.
func (r *SPSC[T]) Stage(value T) bool {
	slot := r.NextSlot()
	if slot == nil {
		return false
	}
	*slot = value
	r.tailNext++
	return true
}

// NextSlot returns the next slot, zeroed, so that it can be filled in place, or nil if the ring is
// full. StageSlot then stages it. Producer only.
//
// Building a large value elsewhere and copying it here defeats store forwarding: the copy uses
// wider loads than the stores that just wrote the value, so the CPU stalls until those stores
// complete.
func (r *SPSC[T]) NextSlot() *T {
	if r.tailNext-r.cachedHead == uint64(len(r.slots)) {
		r.cachedHead = r.head.Load()
		if r.tailNext-r.cachedHead == uint64(len(r.slots)) {
			return nil
		}
	}
	return &r.slots[r.tailNext&r.mask]
}

// StageSlot stages the slot that NextSlot returned, after the producer has filled it. Producer
// only.
func (r *SPSC[T]) StageSlot() {
	core.Assert(r.tailNext-r.cachedHead < uint64(len(r.slots)), "a full ring must not be written to")
	r.tailNext++
}

// Publish makes the staged values visible to the consumer. Producer only.
func (r *SPSC[T]) Publish() {
	if r.tail.Load() != r.tailNext {
		r.tail.Store(r.tailNext)
	}
}

// Pop takes the oldest value, or returns false when there is none. Consumer only.
func (r *SPSC[T]) Pop() (T, bool) {
	var zero T
	slot := r.Peek()
	if slot == nil {
		return zero, false
	}
	value := *slot
	*slot = zero // let the garbage collector free the value
	r.headNext++
	r.head.Store(r.headNext)
	return value, true
}

// Peek returns a pointer to the oldest value, or nil if the ring is empty. The pointer is valid
// until Advance. Consumer only.
func (r *SPSC[T]) Peek() *T {
	if r.headNext == r.cachedTail {
		r.cachedTail = r.tail.Load()
		if r.headNext == r.cachedTail {
			return nil
		}
	}
	return &r.slots[r.headNext&r.mask]
}

// Advance clears the value that Peek returned and advances to the next. The producer can reuse the
// slot only after Free, and Len counts it until then. Consumer only.
func (r *SPSC[T]) Advance() {
	core.Assert(r.headNext != r.cachedTail, "an empty ring must not be consumed from")
	var zero T
	r.slots[r.headNext&r.mask] = zero
	r.headNext++
}

// Free returns all dropped slots to the producer with one store. Consumer only.
func (r *SPSC[T]) Free() {
	if r.head.Load() != r.headNext {
		r.head.Store(r.headNext)
	}
}
