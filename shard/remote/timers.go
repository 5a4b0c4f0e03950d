package remote

import (
	"container/heap"
	"math"

	"github.com/pulsemq/pulsemq/shard/port"
)

// never is a monotonic time that is never reached.
const never = math.MaxInt64

// timer calls a function at a monotonic time. Most of this package's timers run for minutes or
// days. They share one timer of the shard's wheel, which would visit each of them every few seconds.
type timer struct {
	at       int64
	position int // in the heap, plus 1; 0 if the timer is not set
	expire   func()
}

// timers is a heap of the timers that are set.
type timers struct {
	shard *Shard
	set   []*timer
	wheel port.Timer
}

// setTimer sets or moves a timer. The time never cancels it.
func (s *Shard) setTimer(t *timer, at int64) {
	q := &s.timers
	switch {
	case t.position == 0 && at == never, t.position != 0 && at == t.at:
		return
	case at == never:
		heap.Remove(q, t.position-1)
	case t.position == 0:
		t.at = at
		heap.Push(q, t)
	default:
		t.at = at
		heap.Fix(q, t.position-1)
	}
	q.shard = s
	q.arm()
}

func (q *timers) arm() {
	if len(q.set) == 0 {
		q.shard.Wheel.Disarm(&q.wheel)
	} else {
		q.shard.Wheel.Arm(&q.wheel, q, q.set[0].at)
	}
}

// Expire calls the timers that are due.
func (q *timers) Expire() {
	for len(q.set) > 0 && q.set[0].at <= q.shard.Now {
		heap.Pop(q).(*timer).expire()
	}
	q.arm()
}

func (q *timers) Len() int           { return len(q.set) }
func (q *timers) Less(i, j int) bool { return q.set[i].at < q.set[j].at }

func (q *timers) Swap(i, j int) {
	q.set[i], q.set[j] = q.set[j], q.set[i]
	q.set[i].position, q.set[j].position = i+1, j+1
}

func (q *timers) Push(t any) {
	q.set = append(q.set, t.(*timer))
	t.(*timer).position = len(q.set)
}

func (q *timers) Pop() any {
	last := len(q.set) - 1
	t := q.set[last]
	q.set[last], q.set, t.position = nil, q.set[:last], 0
	return t
}
