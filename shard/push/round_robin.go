package push

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// RoundRobin holds the subscribed partitions that are ready for records, and serves them in turn.
// They belong to one subscription, or to one queue group's workers in one partition.
//
// Invariant: queued is set while it is in the shard's RunQueue, being served, or waiting for
// memory.
type RoundRobin[S subscribed] struct {
	ready    core.Queue[S]
	queued   bool
	shard    *port.Shard
	runQueue *RunQueue
	server   Server
}

// RunQueue queues the RoundRobins that have work, for one kind of subscription.
type RunQueue struct{ core.Queue[port.Reader] }

// Server delivers records to the partitions in its RoundRobin.
type Server interface {
	// Serve starts deliveries, and returns when to call it again.
	Serve() Next
	// NextReadSize returns the size of the next delivery's read.
	NextReadSize() int64
}

// Next determines when a RoundRobin is served next.
type Next uint8

const (
	Done        Next = iota // there is nothing to do until something happens
	Requeue                 // after the others in the run queue
	AwaitMemory             // when the shard has memory for it
)

// Init sets up an empty RoundRobin.
func (r *RoundRobin[S]) Init(shard *port.Shard, turns *RunQueue, server Server) {
	r.shard, r.runQueue, r.server = shard, turns, server
}

// Serve gives each queued RoundRobin one turn, while more returns true.
func (t *RunQueue) Serve(more func() bool) {
	for n := t.Len(); n > 0 && more(); n-- {
		t.Pop().ReadNow()
	}
}

// Enqueue schedules the RoundRobin. It does nothing while the RoundRobin is being served, because
// Serve's result decides what happens next.
func (r *RoundRobin[S]) Enqueue() {
	if !r.queued {
		r.queued = true
		r.runQueue.Push(r)
	}
}

// ReadNow serves the RoundRobin.
func (r *RoundRobin[S]) ReadNow() {
	switch r.server.Serve() {
	case Done:
		r.queued = false
	case Requeue:
		r.runQueue.Push(r)
	case AwaitMemory:
		r.shard.WaitForMemory(r)
	}
}

// NextReadSize returns the size of the RoundRobin's next read.
func (r *RoundRobin[S]) NextReadSize() int64 { return r.server.NextReadSize() }

// Len counts the partitions that are ready, and some that have ended.
func (r *RoundRobin[S]) Len() int { return r.ready.Len() }

// Push adds a partition at the end.
func (r *RoundRobin[S]) Push(s S) { r.ready.Push(s) }

// Front is the partition that has been ready longest; there must be one.
func (r *RoundRobin[S]) Front() S { return *r.ready.Front() }

// Pop removes and returns the front partition.
func (r *RoundRobin[S]) Pop() S { return r.ready.Pop() }

// endedSlack is how many ended partitions a RoundRobin always tolerates.
const endedSlack = 16

// MostlyEnded reports whether most entries in a list of subscribed partitions have ended. The
// partitions argument is the list's length, and live is an upper bound on the entries that have not
// ended.
func MostlyEnded(partitions, live int) bool { return partitions > 2*live+endedSlack }

// Purge removes ended partitions once they outnumber the others. They can pile up because every
// seek by a client that has no credit leaves an ended entry in the list. Purge also frees the capacity
// that the live partitions can't use.
func (r *RoundRobin[S]) Purge(live int) {
	if MostlyEnded(r.ready.Len(), live) {
		for n := r.ready.Len(); n > 0; n-- {
			if s := r.ready.Pop(); !s.base().Ended {
				r.ready.Push(s)
			}
		}
	}
	r.ready.ShrinkTo(live)
}
