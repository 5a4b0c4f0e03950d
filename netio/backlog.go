package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// backlogRequestsMax bounds the refusable requests that wait for room in the ring
	// of one shard. It is the windows of sixteen connections. With more, the shard is far
	// behind and OVERLOADED is the honest answer.
	backlogRequestsMax = 16384

	// overloadedWaitMs is what a client is told to wait after OVERLOADED: long
	// enough for a full ring to drain, short enough not to idle a producer.
	overloadedWaitMs = 50
)

// ErrOverloaded is the refusal when there is no room. It is shared and never changed.
var ErrOverloaded = &proto.Error{Code: proto.CodeOverloaded,
	Text:   "the broker is too busy to accept the request; try again shortly",
	WaitMs: overloadedWaitMs}

// admits says whether there is room on the way to a shard for a request that can be refused.
func (r *Reactor) admits(shard core.ShardID) bool {
	return r.backlogs[shard].Len() < backlogRequestsMax
}

// tell passes a request to a shard, behind those that wait for room.
func (r *Reactor) tell(shard core.ShardID, request *mail.Request) {
	request.Reactor = r.index
	backlog := &r.backlogs[shard]
	if backlog.Len() > 0 || !r.links[shard].Requests.Stage(*request) {
		backlog.Push(*request)
		return
	}
	r.unpublished[shard] = true
}

// place shows where the next request for a shard can be filled in: where the ring
// has it, or, with a backlog before it, in a place of the reactor's. It is zero. To
// make a request elsewhere and copy it would cost more than the request: the copy
// reads with wide loads what narrow stores have just written, and has to wait until
// all stores before them, into a cold slab, have left the processor's queue.
func (r *Reactor) place(shard core.ShardID) *mail.Request {
	if r.backlogs[shard].Len() == 0 {
		if slot := r.links[shard].Requests.Room(); slot != nil {
			return slot
		}
	}
	return &r.request
}

// placed passes the request that was filled in where place said.
func (r *Reactor) placed(shard core.ShardID, q *mail.Request) {
	q.Reactor = r.index
	if q == &r.request {
		r.backlogs[shard].Push(*q)
		*q = mail.Request{}
		return
	}
	r.links[shard].Requests.Fill()
	r.unpublished[shard] = true
}

// Return gives batches back to the shard that it is from; nil is none.
func (r *Reactor) Return(shard core.ShardID, batches *mail.Batches) {
	if batches != nil {
		r.tell(shard, &mail.Request{Kind: mail.RequestReturn, Batches: batches})
	}
}
