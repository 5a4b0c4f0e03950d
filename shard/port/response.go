package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Send sends s.Response to a reactor, or keeps a copy until its ring has room.
func (s *Shard) Send(reactor uint8) {
	core.Assert(int(reactor) < len(s.outboxes), "a request must identify the reactor that sent it")
	box := &s.outboxes[reactor]
	if (s.Response.Kind == mail.ResponseError || s.Response.Err != nil) && s.Response.Err != mail.ErrMoved {
		s.Stats.failed(s.Response.Err)
	}
	if box.Len() > 0 || !s.Ports.Out.Respond(int(reactor), &s.Response) {
		box.Push(s.Response)
	}
	s.Response = mail.Response{}
}

// SendPending retries the responses and messages that did not fit in their rings.
func (s *Shard) SendPending() {
	for i := range s.outboxes {
		box := &s.outboxes[i]
		for box.Len() > 0 && s.Ports.Out.Respond(i, box.Front()) {
			box.Pop()
		}
	}
	s.sendMessages()
}

// HasPendingResponses reports whether any responses are waiting for room in a ring.
func (s *Shard) HasPendingResponses() bool {
	for i := range s.outboxes {
		if s.outboxes[i].Len() > 0 {
			return true
		}
	}
	return false
}

// NewResponse starts Shard.Response as a response with the partition's leader epoch and offsets.
// The caller adds its own fields, and then calls Send.
func (p *Partition) NewResponse(kind mail.ResponseKind, conn mail.ConnRef, id uint64, received int64) *mail.Response {
	a := &p.Shard.Response // already zero; filled in place
	a.Kind, a.Conn, a.ID, a.Received, a.Offset, a.Timestamp = kind, conn, id, received, -1, -1
	a.Partition, a.LeaderEpoch = p.ID, p.LeaderEpoch()
	a.LogStartOffset, a.LogEndOffset = p.Replica.LogStartOffset(), p.Replica.LogEndOffset()
	a.HighWatermark, a.Blocked = p.Watermarks()
	return a
}

// Reply responds to a metadata or group request.
func (s *Shard) Reply(r *mail.Request, body any) {
	s.Response = mail.Response{Kind: mail.ResponseAdmin, Conn: r.Conn, ID: r.ID, Received: r.Received,
		LeaderEpoch: -1, Offset: -1, Timestamp: -1, Body: body}
	s.Send(r.Reactor)
}

// Reject responds to a request with an error.
func (s *Shard) Reject(r *mail.Request, err *proto.Error) {
	if s.DeferError == nil || !s.DeferError(*r, err) {
		s.RejectNow(r, err)
	}
}

// RejectAndFree is like Reject, but first frees the batch of a produce.
func (s *Shard) RejectAndFree(r *mail.Request, err *proto.Error) {
	if r.Kind == mail.RequestProduce {
		r.Slab.Release()
	}
	s.Reject(r, err)
}

// RejectNow is like Reject, but bypasses DeferError.
func (s *Shard) RejectNow(r *mail.Request, err *proto.Error) {
	if err == mail.ErrMoved && canGiveBack(r) {
		s.Response = mail.Response{Kind: mail.ResponseMoved, Body: new(*r)}
		s.Send(r.Reactor)
		return
	}
	kind := mail.ResponseError
	switch r.Kind { // these errors concern one partition, not the whole subscription
	case mail.RequestSubscribe:
		if kind = mail.ResponseSubscribe; r.Body == (mail.Resubscribe{}) {
			kind = mail.ResponseDeliver
		}
	case mail.RequestLease:
		kind = mail.ResponseLease
	}
	s.reject(kind, r.Reactor, r.Conn, r.ID, r.Partition, r.Received, err, nil)
}

// canGiveBack reports whether a reactor could send a rejected request again. A produce has lost its batch, and
// the fetch of a set's part was made by the shard.
func canGiveBack(r *mail.Request) bool {
	return r.Kind != mail.RequestProduce && (r.Kind != mail.RequestFetch || r.Body == nil)
}

// RejectWith responds to a request with an error and a body with details.
func (s *Shard) RejectWith(r *mail.Request, err *proto.Error, body any) {
	s.reject(mail.ResponseError, r.Reactor, r.Conn, r.ID, r.Partition, r.Received, err, body)
}

// RejectByID is like RejectNow for a caller that has kept only the request's identifying fields.
func (s *Shard) RejectByID(reactor uint8, conn mail.ConnRef, id uint64, partition core.PartitionID,
	received int64, err *proto.Error) {
	s.reject(mail.ResponseError, reactor, conn, id, partition, received, err, nil)
}

func (s *Shard) reject(kind mail.ResponseKind, reactor uint8, conn mail.ConnRef, id uint64,
	partition core.PartitionID, received int64, err *proto.Error, body any) {
	s.Response = mail.Response{Kind: kind, Conn: conn, ID: id, Partition: partition,
		Received: received, Err: err, Offset: -1, Timestamp: -1, LeaderEpoch: -1, Body: body}
	s.Send(reactor)
}
