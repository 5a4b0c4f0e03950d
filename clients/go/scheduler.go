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
	ended bool
	wake  chan struct{}
	done  chan struct{}

	// stepping is held while a task runs, and guards the fields below.
	stepping sync.Mutex
	later    taskHeap
	timer    *time.Timer
	timerAt  time.Time // when timer fires, or last fired
}

// task is a unit of work that a scheduler drives.
type task interface {
	// step does the work that is due and returns the time to run again, or zero to wait for an
	// event. The scheduler runs one step at a time.
	step(now time.Time) time.Time

	pos() *taskState
}

// taskState is a task's scheduling state.
type taskState struct {
	dirty bool // in the list; guarded by the scheduler's lock
	// Heap index plus 1, or 0 if not in the heap. Guarded by scheduler.stepping.
	heap int
	at   time.Time // next run time; guarded by scheduler.stepping
}

func (p *taskState) pos() *taskState { return p }

func newScheduler() *scheduler {
	s := &scheduler{wake: make(chan struct{}, 1), done: make(chan struct{})}
	s.timer = time.AfterFunc(time.Hour, s.signal)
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
	if !listed {
		s.signal()
	}
}

// signal wakes the scheduler. All its events share one channel, because a select costs several times
// as much as a receive.
func (s *scheduler) signal() { wakeUp(s.wake) }

// stepNow is like look, but runs the task on the calling goroutine if no other step is running.
func (s *scheduler) stepNow(t task) {
	if !s.stepping.TryLock() {
		s.look(t)
		return
	}
	defer s.stepping.Unlock()
	now := time.Now()
	s.later.set(t, t.step(now))
	s.setTimer(now)
}

// setTimer makes the timer fire no later than the first task is due. It leaves a timer that will
// fire too early, because setting one can wake another thread.
func (s *scheduler) setTimer(now time.Time) {
	if len(s.later) == 0 {
		return
	}
	if at := s.later[0].pos().at; !now.Before(s.timerAt) || at.Before(s.timerAt) {
		s.timerAt = at
		s.timer.Reset(time.Until(at))
	}
}

// end stops the scheduler and waits for a step that runs. It is called once.
func (s *scheduler) end() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.signal()
	<-s.done
	s.stepping.Lock() // never unlocked, so that stepNow runs no more steps
	s.timer.Stop()
}

func (s *scheduler) run() {
	defer close(s.done)
	var taken []task
	for range s.wake {
		s.mu.Lock()
		if s.ended {
			s.mu.Unlock()
			return
		}
		taken, s.dirty = s.dirty, taken[:0]
		for _, t := range taken {
			t.pos().dirty = false
		}
		s.mu.Unlock()
		s.stepping.Lock()
		now := time.Now()
		for len(s.later) > 0 && !now.Before(s.later[0].pos().at) {
			taken = append(taken, heap.Pop(&s.later).(task))
		}
		for i, t := range taken {
			s.later.set(t, t.step(now))
			taken[i] = nil
		}
		s.setTimer(now)
		s.stepping.Unlock()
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
