package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// HandleResponse handles a shard's response for this connection.
func (s *session) HandleResponse(shard core.ShardID, a *mail.Response) {
	if s.state != stateOpen {
		s.reactor.Return(shard, a.Batches)
		return
	}
	switch a.Kind {
	case mail.ResponseSubscribe, mail.ResponseDeliver,
		mail.ResponseLease, mail.ResponseLeased, mail.ResponseLeaseCredit:
		s.respondToSubscription(shard, a)
		return
	}
	if a.ID&scatterIDBit != 0 {
		s.reactor.Return(shard, a.Batches)
		s.respondToScatter(a)
		return
	}
	if a.Kind == mail.ResponseFetch {
		s.respondToFetch(shard, a)
		return
	}
	s.reactor.Return(shard, a.Batches)
	if s.resumeParked(a) {
		return
	}
	if result, ok := a.Body.(*mail.TransactionResult); ok {
		a = &mail.Response{Kind: a.Kind, ID: a.ID, Err: result.Err,
			Body: s.transactionResponse(a.ID, result)}
	}
	waiting := s.endPending(a.ID)
	s.logChange(a.ID, failureOf(a))
	if a.Err != nil || a.Kind == mail.ResponseError {
		delete(s.listing, a.ID)
		if _, rejected := s.rejected[a.ID]; rejected { // already rejected by the shutdown
			delete(s.rejected, a.ID)
			return
		}
		core.Assert(a.Err != nil, "a failure reply must contain an error")
		// Send the error even if no response is expected: a PRODUCE without acks still gets
		// failures.
		s.failResponse(a.ID, a.Err)
		return
	}
	if !waiting {
		return
	}
	scratch := &s.reactor.encode
	switch a.Kind {
	case mail.ResponseProduce:
		if _, mirrored := a.Body.(mail.Mirrored); mirrored {
			scratch.mirrorResponse.Duplicate = a.Duplicate
			s.push(a.ID, &scratch.mirrorResponse)
			return
		}
		m := &scratch.produceResponse
		*m = proto.ProduceResponse{
			BaseOffset:     int64(a.Offset),
			AppendTimeMs:   a.Timestamp,
			LogStartOffset: int64(a.LogStartOffset),
			Durability:     proto.Durability(a.Durability),
			Duplicate:      a.Duplicate,
		}
		m.Dropped, _ = a.Body.(*proto.DroppedRecords)
		s.push(a.ID, m)
	case mail.ResponseTrim:
		s.push(a.ID, &proto.DeleteRecordsResponse{LogStartOffset: int64(a.LogStartOffset)})
	case mail.ResponseSettle:
		s.respondToSettle(a)
	case mail.ResponseAdmin:
		m, ok := a.Body.(proto.Message)
		core.Assert(ok, "a shard's reply to an admin request must contain a response")
		if group, ok := m.(*proto.DescribeGroupResponse); ok {
			s.hideTopics(group)
		}
		if list, ok := m.(*proto.ListGroupsResponse); ok {
			s.convertGroupCursor(a.ID, list)
		}
		s.push(a.ID, m)
	default:
		core.Assert(false, "a shard's reply must be of a known kind")
	}
}
