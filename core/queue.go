package core

import "math/bits"

const (
	// queueCapacityMin is the size of a queue's first buffer.
	queueCapacityMin = 8
	// queueKeepMax is the largest capacity that an empty queue keeps after Shrink.
	queueKeepMax = 64
)

// Queue is a FIFO ring buffer that grows as needed and keeps its capacity until Shrink is called.
// The owner must limit its length. The zero value is an empty queue.
//
// Invariant: len(items) is 0 or a power of two; count <= len(items).
type Queue[T any] struct {
	items []T
	first int
	count int
}

// Len is the number of items.
func (q *Queue[T]) Len() int { return q.count }

// Push adds an item at the back.
func (q *Queue[T]) Push(item T) {
	if q.count == len(q.items) {
		q.resize(max(queueCapacityMin, 2*len(q.items)))
	}
	q.items[(q.first+q.count)&(len(q.items)-1)] = item
	q.count++
}

func (q *Queue[T]) resize(capacity int) {
	items := make([]T, capacity)
	for i := range q.count {
		items[i] = *q.At(i)
	}
	q.items, q.first = items, 0
}

// At returns the item at index i from the front, which must exist. The pointer is valid until the
// next push or pop.
func (q *Queue[T]) At(i int) *T { return &q.items[(q.first+i)&(len(q.items)-1)] }

// Front is the oldest item; there must be one.
func (q *Queue[T]) Front() *T { return &q.items[q.first] }

// Pop takes the oldest item; there must be one.
func (q *Queue[T]) Pop() T {
	var zero T
	item := q.items[q.first]
	q.items[q.first] = zero // let the garbage collector free the item
	q.first = (q.first + 1) & (len(q.items) - 1)
	q.count--
	return item
}

// PopBack takes the newest item; there must be one.
func (q *Queue[T]) PopBack() T {
	var zero T
	slot := q.At(q.count - 1)
	item := *slot
	*slot = zero
	q.count--
	return item
}

// Skip removes the n oldest items, which must exist. It doesn't clear them, so use it only for items
// without pointers.
func (q *Queue[T]) Skip(n int) {
	q.first = (q.first + n) & (len(q.items) - 1)
	q.count -= n
}

// Shrink frees a large buffer if the queue is empty, so that a long-lived queue does not keep the
// memory of a short burst for hours.
func (q *Queue[T]) Shrink() {
	if q.count == 0 && len(q.items) > queueKeepMax {
		q.items, q.first = nil, 0
	}
}

// ShrinkTo moves the items to a smaller buffer if the current one is far larger than both the queue's
// length and the expected length.
func (q *Queue[T]) ShrinkTo(expected int) {
	if needed := max(expected, q.count, queueCapacityMin/2); len(q.items) >= 4*needed {
		q.resize(1 << bits.Len(uint(needed)))
	}
}
