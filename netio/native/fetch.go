package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// fetch passes a FETCH to the owner of its partition.
func (s *session) fetch(id uint64, p []byte) *proto.Error {
	r := s.reactor
	m := &r.encode.fetchRequest
	if err := m.Decode(p); err != nil {
		return proto.AsError(err)
	}
	_, partition, e := s.scope().PartitionToRead(m.TopicID, m.Partition,
		core.LeaderEpoch(m.LeaderEpoch))
	if e == nil && m.Offset < 0 {
		e = negativeOffset(m.Offset)
	}
	if e != nil {
		s.readFailed(m.TopicID, e)
		return e
	}
	s.readResumed(m.TopicID)
	settings := &r.settings
	bytesMax := bounded(m.MaxBytes, settings.FetchBytesMax)
	if rate := s.conn.FetchQuota(); rate != 0 {
		bytesMax = uint32(min(uint64(bytesMax), rate))
	}
	request := mail.Request{
		Kind:        mail.RequestFetch,
		ID:          id,
		Partition:   partition.ID,
		LeaderEpoch: core.LeaderEpoch(m.LeaderEpoch),
		LastEpoch:   core.LeaderEpoch(m.LastEpoch),
		Offset:      core.Offset(m.Offset),
		BytesMin:    min(m.MinBytes, bytesMax), // don't wait for more than a response can hold
		BytesMax:    bytesMax,
		RecordsMax:  bounded(m.MaxRecords, settings.FetchRecordsMax),
		Wait:        min(int64(m.MaxWaitMs)*1e6, settings.FetchWaitMax),
		Received:    r.Now(),
	}
	if s.delayed.Len() > 0 || s.conn.Full() {
		s.delayed.Push(request) // bounded by the window's requests
		return nil
	}
	if !s.conn.TrySubmit(r.Shard(partition.ID), &request) {
		return netio.ErrOverloaded
	}
	return nil
}

// bounded caps a requested limit at the broker's. A request of 0 selects the broker's limit.
func bounded(requested uint32, limit int) uint32 {
	if requested == 0 || int64(requested) > int64(limit) {
		return uint32(limit)
	}
	return requested
}

// sendDelayed sends the delayed fetches while the connection has room for output.
func (s *session) sendDelayed() {
	for s.delayed.Len() > 0 && s.state == stateOpen && !s.conn.Full() {
		request := s.delayed.Pop()
		if !s.conn.TrySubmit(s.reactor.Shard(request.Partition), &request) {
			s.reject(request.ID, netio.ErrOverloaded)
		}
	}
}

// expireDelayed rejects fetches that a quota has delayed too long, before the client times out.
func (s *session) expireDelayed() {
	for s.delayed.Len() > 0 && s.conn.FetchQuota() != 0 &&
		s.reactor.Now()-s.delayed.Front().Received > netio.QuotaDelayMax {
		s.reject(s.delayed.Pop().ID, netio.ErrQuota)
	}
}

func negativeOffset(offset int64) *proto.Error {
	return proto.CodeInvalidRequest.Errorf("offset %d must not be negative; use LIST_OFFSETS to find the earliest and latest offsets",
		offset)
}

// respondToFetch sends one chunk of a FETCH response.
func (s *session) respondToFetch(shard core.ShardID, a *mail.Response) {
	if a.Err != nil {
		s.reactor.Return(shard, a.Batches)
		if s.endPending(a.ID) {
			s.failResponse(a.ID, a.Err)
		}
		return
	}
	waited := s.inFlight.find(a.ID) != nil
	if !a.More {
		waited = s.endPending(a.ID)
	}
	if !waited {
		s.reactor.Return(shard, a.Batches)
		return
	}
	m := &s.reactor.encode.fetchResponse
	*m = proto.FetchResponse{
		LeaderEpoch:    int32(a.LeaderEpoch),
		HighWatermark:  int64(a.HighWatermark),
		LogStartOffset: int64(a.LogStartOffset),
		LogEndOffset:   int64(a.LogEndOffset),
		More:           a.More,
	}
	s.sendRecords(a.ID, m, netio.Records{Shard: shard, Batches: a.Batches, Request: a.ID})
}

// readFailed records that the client got an error instead of a topic's messages.
func (s *session) readFailed(topic core.TopicID, e *proto.Error) {
	s.conn.ReadFailed(s.reactor.View().TopicByID(topic), e.Code)
}

// readResumed clears the record of readFailed.
func (s *session) readResumed(topic core.TopicID) {
	if s.conn.HasFailedReads() {
		s.conn.ReadResumed(topic, "")
	}
}
