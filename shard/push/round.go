package push

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Round holds the shares that are ready for records, and serves them round-robin. They belong to
// one subscription, or to one queue group's workers in one partition.
//
// Invariant: queued is set while it is in the shard's Turns, being served, or waiting for memory.
type Round[S sharer] struct {
	ready  core.Queue[S]
	queued bool
	shard  *port.Shard
	turns  *Turns
	server Server
}

// Turns queues the rounds of one kind that have work.
type Turns struct{ core.Queue[port.Reader] }

// Server delivers records to the shares of its round.
type Server interface {
	// Serve starts deliveries, and returns when to serve the round next.
	Serve() Next
	// Want returns the size of the next delivery's read.
	Want() int64
}

// Next determines when a round is served next.
type Next uint8

const (
	Done          Next = iota // there is nothing to do until something happens
	InTurn                    // after the other rounds have had their turn
	WithoutMemory             // when the shard has memory for it
)

// Begin sets up a round without shares.
func (r *Round[S]) Begin(shard *port.Shard, turns *Turns, server Server) {
	r.shard, r.turns, r.server = shard, turns, server
}

// Serve gives each waiting round one turn, while more returns true.
func (t *Turns) Serve(more func() bool) {
	for n := t.Len(); n > 0 && more(); n-- {
		t.Pop().ReadNow()
	}
}

// Enqueue schedules the round. It does nothing while the round is being served, because Serve's
// result decides what happens next.
func (r *Round[S]) Enqueue() {
	if !r.queued {
		r.queued = true
		r.turns.Push(r)
	}
}

// ReadNow serves the round.
func (r *Round[S]) ReadNow() {
	switch r.server.Serve() {
	case Done:
		r.queued = false
	case InTurn:
		r.turns.Push(r)
	case WithoutMemory:
		r.shard.WaitForMemory(r)
	}
}

// Want returns the size of the round's next read.
func (r *Round[S]) Want() int64 { return r.server.Want() }

// Len counts the shares that are ready, and some that have ended.
func (r *Round[S]) Len() int { return r.ready.Len() }

// Push adds a share at the end.
func (r *Round[S]) Push(s S) { r.ready.Push(s) }

// Front is the share that has been ready longest; there must be one.
func (r *Round[S]) Front() S { return *r.ready.Front() }

// Pop removes and returns the front share.
func (r *Round[S]) Pop() S { return r.ready.Pop() }

// readySpare is how many ended shares a round always tolerates.
const readySpare = 16

// Crowded reports whether most of a round's shares have ended, given that at most live have not.
func Crowded(shares, live int) bool { return shares > 2*live+readySpare }

// Purge removes ended shares once they outnumber the others. A client that seeks repeatedly without
// credit leaves one each time.
func (r *Round[S]) Purge(live int) {
	if !Crowded(r.ready.Len(), live) {
		return
	}
	for n := r.ready.Len(); n > 0; n-- {
		if s := r.ready.Pop(); !s.share().Ended {
			r.ready.Push(s)
		}
	}
}
