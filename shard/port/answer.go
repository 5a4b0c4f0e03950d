package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// outbox holds, in order, the responses that did not fit in a reactor's ring.
type outbox struct{ answers core.Queue[mail.Answer] }

// Send sends s.Answer to a reactor, or keeps a copy until its ring has room.
func (s *Shard) Send(reactor uint8) {
	core.Assert(int(reactor) < len(s.outboxes), "a request must identify the reactor that sent it")
	box := &s.outboxes[reactor].answers
	if s.Answer.Kind == mail.AnswerError || s.Answer.Err != nil {
		s.Stats.failed(s.Answer.Err)
	}
	if box.Len() > 0 || !s.Ports.Out.Answer(int(reactor), &s.Answer) {
		box.Push(s.Answer)
	}
	s.Answer = mail.Answer{}
}

// SendPending retries the responses and messages that did not fit in their rings.
func (s *Shard) SendPending() {
	for i := range s.outboxes {
		box := &s.outboxes[i].answers
		for box.Len() > 0 && s.Ports.Out.Answer(i, box.Front()) {
			box.Pop()
		}
	}
	s.sendMessages()
}

// HasPendingAnswers reports whether any responses are waiting for room in a ring.
func (s *Shard) HasPendingAnswers() bool {
	for i := range s.outboxes {
		if s.outboxes[i].answers.Len() > 0 {
			return true
		}
	}
	return false
}

// NewAnswer starts Shard.Answer as a response with the partition's leader epoch and offsets. The caller adds
// its own fields, and then calls Send.
func (p *Partition) NewAnswer(kind mail.AnswerKind, conn mail.ConnRef, id uint64, received int64) *mail.Answer {
	a := &p.Shard.Answer // already zero; filled in place
	a.Kind, a.Conn, a.ID, a.Received, a.Offset, a.Timestamp = kind, conn, id, received, -1, -1
	a.Partition, a.LeaderEpoch = p.ID, p.LeaderEpoch()
	a.LogStartOffset, a.LogEndOffset = p.Replica.LogStartOffset(), p.Replica.LogEndOffset()
	a.HighWatermark, a.Blocked = p.Watermarks()
	return a
}

// Reply responds to a metadata or group request.
func (s *Shard) Reply(r *mail.Request, body any) {
	s.Answer = mail.Answer{Kind: mail.AnswerAdmin, Conn: r.Conn, ID: r.ID, Received: r.Received,
		LeaderEpoch: -1, Offset: -1, Timestamp: -1, Body: body}
	s.Send(r.Reactor)
}

// Refuse responds to a request with an error.
func (s *Shard) Refuse(r *mail.Request, err *proto.Error) {
	if s.DeferError == nil || !s.DeferError(*r, err) {
		s.RefuseNow(r, err)
	}
}

// RefuseNow is like Refuse, but bypasses DeferError.
func (s *Shard) RefuseNow(r *mail.Request, err *proto.Error) {
	kind := mail.AnswerError
	switch r.Kind { // these errors concern one partition, not the whole subscription
	case mail.RequestSubscribe:
		kind = mail.AnswerSubscribe
	case mail.RequestLease:
		kind = mail.AnswerLease
	}
	s.refuse(kind, r.Reactor, r.Conn, r.ID, r.Partition, r.Received, err)
}

// RefuseWith responds to a request with an error and a body with details.
func (s *Shard) RefuseWith(r *mail.Request, err *proto.Error, body any) {
	s.Answer = mail.Answer{Kind: mail.AnswerError, Conn: r.Conn, ID: r.ID, Partition: r.Partition,
		Received: r.Received, Err: err, Offset: -1, Timestamp: -1, LeaderEpoch: -1, Body: body}
	s.Send(r.Reactor)
}

// RefuseByID is like RefuseNow for a caller that has kept only the request's identifying fields.
func (s *Shard) RefuseByID(reactor uint8, conn mail.ConnRef, id uint64, partition core.PartitionID,
	received int64, err *proto.Error) {
	s.refuse(mail.AnswerError, reactor, conn, id, partition, received, err)
}

func (s *Shard) refuse(kind mail.AnswerKind, reactor uint8, conn mail.ConnRef, id uint64,
	partition core.PartitionID, received int64, err *proto.Error) {
	s.Answer = mail.Answer{Kind: kind, Conn: conn, ID: id, Partition: partition,
		Received: received, Err: err, Offset: -1, Timestamp: -1, LeaderEpoch: -1}
	s.Send(reactor)
}
