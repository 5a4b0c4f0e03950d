package pulsemq

import (
	"container/heap"
	"sync"
	"time"
)

// scheduler is the single goroutine that drives a producer's queues or a consumer's partitions.
// Code that changes a task adds it to the list and wakes the scheduler. Tasks waiting for a
// deadline are kept in a heap. There is no goroutine or timer per message, batch or partition.
type scheduler struct {
	mu    sync.Mutex
	dirty []task
	wake  chan struct{}
	stop  chan struct{}
	done  chan struct{}
}

// task is a unit of work that a scheduler drives.
type task interface {
	// step does the work that is due and returns the time to run again, or zero to wait for an
	// event. Only the scheduler calls it.
	step(now time.Time) time.Time

	pos() *taskState
}

// taskState is a task's scheduling state.
type taskState struct {
	dirty bool // in the list; guarded by the scheduler's lock
	// Heap index plus 1, or 0 if not in the heap. Scheduler goroutine only.
	heap int
	at   time.Time // next run time; scheduler goroutine only
}

func (p *taskState) pos() *taskState { return p }

func newScheduler() *scheduler {
	s := &scheduler{wake: make(chan struct{}, 1), stop: make(chan struct{}),
		done: make(chan struct{})}
	go s.run()
	return s
}

// look schedules a task to run soon.
func (s *scheduler) look(t task) {
	s.mu.Lock()
	p := t.pos()
	listed := p.dirty
	if !listed {
		p.dirty = true
		s.dirty = append(s.dirty, t)
	}
	s.mu.Unlock()
	if listed {
		return
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// end stops the scheduler and waits for a step that runs. It is called once.
func (s *scheduler) end() {
	close(s.stop)
	<-s.done
}

func (s *scheduler) run() {
	defer close(s.done)
	var taken []task
	var later taskHeap
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		s.mu.Lock()
		taken, s.dirty = s.dirty, taken[:0]
		for _, t := range taken {
			t.pos().dirty = false
		}
		s.mu.Unlock()
		now := time.Now()
		for len(later) > 0 && !now.Before(later[0].pos().at) {
			taken = append(taken, heap.Pop(&later).(task))
		}
		for i, t := range taken {
			later.set(t, t.step(now))
			taken[i] = nil
		}
		if len(taken) > 0 {
			select {
			case <-s.stop:
				return
			default:
				continue // more may have come meanwhile
			}
		}
		wait := time.Hour
		if len(later) > 0 {
			wait = time.Until(later[0].pos().at)
		}
		timer.Reset(wait)
		select {
		case <-s.wake:
		case <-timer.C:
		case <-s.stop:
			return
		}
	}
}

// taskHeap is a min-heap of tasks, ordered by next run time.
type taskHeap []task

// set schedules t for the given time. A zero time removes it.
func (h *taskHeap) set(t task, at time.Time) {
	p := t.pos()
	if at.IsZero() {
		if p.heap > 0 {
			heap.Remove(h, p.heap-1)
		}
		return
	}
	p.at = at
	if p.heap > 0 {
		heap.Fix(h, p.heap-1)
	} else {
		heap.Push(h, t)
	}
}

func (h taskHeap) Len() int           { return len(h) }
func (h taskHeap) Less(i, j int) bool { return h[i].pos().at.Before(h[j].pos().at) }
func (h taskHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].pos().heap, h[j].pos().heap = i+1, j+1
}

// Push and Pop are for package heap.
func (h *taskHeap) Push(x any) {
	t := x.(task)
	*h = append(*h, t)
	t.pos().heap = len(*h)
}

func (h *taskHeap) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	t.pos().heap = 0
	return t
}
