package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// backlogRequestsMax limits the client requests that wait for space in one shard's ring. It
	// equals the in-flight limit of 16 connections. Further requests get OVERLOADED, except those
	// sent with Conn.Submit.
	backlogRequestsMax = 16384

	// overloadedWaitMs is the retry delay sent with OVERLOADED. It is long enough for a full ring
	// to drain, and short enough to keep a producer busy.
	overloadedWaitMs = 50
)

// ErrOverloaded rejects a request for lack of capacity. It is shared and must not be modified.
var ErrOverloaded = &proto.Error{Code: proto.CodeOverloaded,
	Text:   "the broker is too busy to accept the request; try again shortly",
	WaitMs: overloadedWaitMs}

// backlogHasSpace reports whether a shard's backlog has space for another client request.
func (r *Reactor) backlogHasSpace(shard core.ShardID) bool {
	waiting := r.backlogs[shard].Len()
	if shard == r.pause.shard {
		waiting += len(r.pause.held)
	}
	return waiting < backlogRequestsMax
}

// send sends a request to a shard, after any requests in the backlog.
func (r *Reactor) send(shard core.ShardID, request *mail.Request) {
	request.Reactor = r.index
	if r.pause.partition != 0 && r.pause.intercept(shard, request) {
		return
	}
	r.writes.sent(request)
	backlog := &r.backlogs[shard]
	if backlog.Len() > 0 || !r.links[shard].Requests.Stage(*request) {
		backlog.Push(*request)
		return
	}
	r.unpublished[shard] = true
}

// nextRequest returns a zeroed request to fill in for a shard: a ring slot, or the reactor's
// scratch request if the ring is full or has a backlog. Building the request elsewhere and copying
// it would stall the CPU: the copy's wide loads must wait for the preceding narrow stores,
// including those to a cold slab, to leave the store buffer.
func (r *Reactor) nextRequest(shard core.ShardID) *mail.Request {
	if r.backlogs[shard].Len() == 0 {
		if slot := r.links[shard].Requests.NextSlot(); slot != nil {
			return slot
		}
	}
	return &r.request
}

// commitRequest sends the request that nextRequest returned.
func (r *Reactor) commitRequest(shard core.ShardID, q *mail.Request) {
	q.Reactor = r.index
	r.writes.sent(q)
	if q == &r.request {
		r.backlogs[shard].Push(*q)
		*q = mail.Request{}
		return
	}
	r.links[shard].Requests.StageSlot()
	r.unpublished[shard] = true
}

// Return releases record batches to the shard that owns their memory. It ignores nil.
func (r *Reactor) Return(shard core.ShardID, batches *mail.Batches) {
	if batches != nil {
		r.send(shard, &mail.Request{Kind: mail.RequestReturn, Batches: batches})
	}
}
