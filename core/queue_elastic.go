package core

import "reflect"

// elasticKeepBytes is the largest buffer that an unused ElasticQueue keeps.
const elasticKeepBytes = 256

// ElasticQueue is a Queue whose capacity follows its recent use. It is for queues that exist once per
// connection or subscription, where no memory budget pays for spare capacity.
type ElasticQueue[T any] struct {
	Queue[T]
	peak int // the greatest length since the last Trim
}

// Push adds an item at the back.
func (q *ElasticQueue[T]) Push(item T) {
	q.Queue.Push(item)
	q.peak = max(q.peak, q.count)
}

// Trim frees the capacity that the queue has not needed since the previous call. The owner calls it
// periodically. A queue under a steady load keeps its buffer.
func (q *ElasticQueue[T]) Trim() {
	if q.peak == 0 && len(q.items)*int(reflect.TypeFor[T]().Size()) > elasticKeepBytes {
		q.Queue = Queue[T]{}
	}
	q.ShrinkTo(q.peak)
	q.peak = q.count
}
