package native

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// commitOffset handles COMMIT_OFFSET. It sends one shard request per item in the client's request.
func (s *session) commitOffset(id uint64, p []byte) *proto.Error {
	parts := new(commitParts)
	if err := parts.request.Decode(p); err != nil {
		return proto.AsError(err)
	}
	topics, e := s.offsetScope(proto.CommandCommitOffset, parts.request.Group,
		len(parts.request.Items))
	if e != nil {
		return e
	}
	if parts.request.Seek && parts.request.Transaction != nil {
		return proto.CodeInvalidRequest.Errorf("a transaction cannot reset offsets: unset seek, or omit the transaction")
	}
	if parts.transaction, e = s.transactionOf(parts.request.Transaction); e != nil {
		return e
	}
	parts.scope = topics
	return s.gather(id, len(parts.request.Items), parts, func() {
		parts.response.Items = make([]proto.CommitOffsetResult, len(parts.request.Items))
	})
}

// offsetScope makes the checks that are common to all commands on a group's offsets.
func (s *session) offsetScope(as proto.Command, group string, items int) (scope, *proto.Error) {
	if problem := core.GroupNameProblem(group); problem != "" {
		return scope{}, proto.CodeInvalidName.Errorf("%s", problem)
	}
	if items > scatterPartsMax {
		return scope{}, proto.CodeInvalidRequest.Errorf(
			"the request has %d items, but the limit is %d: split it into several requests", items,
			scatterPartsMax)
	}
	return s.groupScope(as, group)
}

type commitParts struct {
	scope       scope
	transaction *mail.Transaction // or nil
	request     proto.CommitOffsetRequest
	response    proto.CommitOffsetResponse
}

func (c *commitParts) build(i int, q *mail.Request) (core.ShardID, *proto.Error) {
	item := &c.request.Items[i]
	copiesNegative := c.request.Seek && item.LastEpoch >= 0 // the negative commit of a Kafka client
	switch {
	case item.OwnerEpoch < 0:
		return 0, proto.CodeInvalidRequest.Errorf("invalid owner_epoch %d: must be an epoch from an assignment or from FENCE_GROUP",
			item.OwnerEpoch)
	case item.Offset < 0 && !copiesNegative:
		return 0, proto.CodeInvalidRequest.Errorf("offset %d must not be negative",
			item.Offset)
	case len(item.Metadata) > core.OffsetMetadataBytesMax:
		return 0, proto.CodeInvalidRequest.Errorf("the metadata is %d bytes; the limit is %d",
			len(item.Metadata), core.OffsetMetadataBytesMax)
	}
	op, offset := mail.OffsetCommit, item.Offset
	if c.request.Seek {
		op = mail.OffsetSeek
	}
	if offset < 0 { // see offsetstate.State
		offset = max(offset, math.MinInt64+1) - 1
	}
	return c.scope.offsetRequest(q, item.TopicID, item.Partition, &mail.CommittedOffset{
		Op: op, Group: c.request.Group, Owner: item.OwnerEpoch, Offset: offset,
		LastEpoch: item.LastEpoch, Metadata: item.Metadata, Transaction: c.transaction,
		Deferrable: c.request.Deferrable, KeepFailed: c.request.Seek && !c.request.Purge && item.LastEpoch < 0,
	})
}

// offsetRequest fills the request for one partition.
func (r scope) offsetRequest(q *mail.Request, topic [16]byte, number uint32,
	body *mail.CommittedOffset) (core.ShardID, *proto.Error) {
	_, partition, e := r.Partition(topic, number)
	if e != nil {
		return 0, e
	}
	q.Body = body
	return r.route(q, mail.RequestGroupOffset, partition.ID), nil
}

func (c *commitParts) failed(i int, e *proto.Error) {
	c.scope.Stats.Fail(e.Code)
	c.response.Items[i] = proto.CommitOffsetResult{Error: *e, Committed: -1}
}

func (c *commitParts) onResponse(i int, a *mail.Response) {
	c.response.Items[i] = proto.CommitOffsetResult{Committed: a.Body.(*mail.CommittedOffsetState).Offset}
}

func (c *commitParts) finish() proto.Message { return &c.response }

// fetchOffsets handles FETCH_OFFSETS. It sends one shard request per requested partition, or one
// per shard if the request's All field is set.
func (s *session) fetchOffsets(id uint64, m *proto.FetchOffsetsRequest) *proto.Error {
	as := proto.CommandFetchOffsets
	for _, item := range m.Items {
		if item.OwnerEpoch >= 0 { // this takes over ownership of the partition
			as = proto.CommandCommitOffset
		}
	}
	topics, e := s.offsetScope(as, m.Group, len(m.Items))
	if e != nil {
		return e
	}
	if m.All {
		all := &survey[mail.CommittedOffsetState]{scope: topics, group: m.Group,
			request: mail.Request{Kind: mail.RequestGroupOffsets}, respond: allOffsets,
			partitionOf: func(c *mail.CommittedOffsetState) proto.TopicPartition {
				return proto.TopicPartition{TopicID: c.Topic, Partition: uint32(c.Number)}
			}}
		return all.start(s, id, len(m.Items))
	}
	parts := &fetchOffsetParts{scope: topics, request: m}
	return s.gather(id, len(m.Items), parts, func() {
		parts.response.Items = make([]proto.FetchOffsetsResult, len(m.Items))
	})
}

type fetchOffsetParts struct {
	scope    scope
	request  *proto.FetchOffsetsRequest
	response proto.FetchOffsetsResponse
}

func (f *fetchOffsetParts) build(i int, q *mail.Request) (core.ShardID, *proto.Error) {
	item := &f.request.Items[i]
	if item.OwnerEpoch < -1 {
		return 0, proto.CodeInvalidRequest.Errorf("invalid owner_epoch %d: must be the epoch of an assignment, or -1 to read offsets without claiming the partition",
			item.OwnerEpoch)
	}
	op := mail.OffsetOwn
	if item.OwnerEpoch < 0 {
		op = mail.OffsetRead
	}
	return f.scope.offsetRequest(q, item.TopicID, item.Partition,
		&mail.CommittedOffset{Op: op, Group: f.request.Group, Owner: item.OwnerEpoch})
}

func (f *fetchOffsetParts) failed(i int, e *proto.Error) {
	f.scope.Stats.Fail(e.Code)
	item := &f.request.Items[i]
	f.response.Items[i] = proto.FetchOffsetsResult{
		TopicID: item.TopicID, Partition: item.Partition, Error: *e, Committed: -1, LastEpoch: -1,
		CommittedMs: -1, OwnerEpoch: -1, LogStartOffset: -1, HighWatermark: -1,
	}
}

func (f *fetchOffsetParts) onResponse(i int, a *mail.Response) {
	f.response.Items[i] = offsetsOf(a.Body.(*mail.CommittedOffsetState))
	if e := f.response.Items[i].Error.Code; e != proto.CodeNone {
		f.scope.Stats.Fail(e)
	}
}

func (f *fetchOffsetParts) finish() proto.Message { return &f.response }

func offsetsOf(c *mail.CommittedOffsetState) proto.FetchOffsetsResult {
	r := proto.FetchOffsetsResult{
		TopicID: c.Topic, Partition: uint32(c.Number), Committed: c.Offset, LastEpoch: c.LastEpoch,
		Metadata: c.Metadata, CommittedMs: c.Time,
		OwnerEpoch: c.Owner, LogStartOffset: int64(c.LogStartOffset),
		HighWatermark: int64(c.HighWatermark), GapOffsets: int64(c.GapOffsets), NegativeCommit: c.NegativeCommit,
	}
	if c.Err != nil {
		r.Error = *c.Err
	}
	return r
}

func allOffsets(found []mail.CommittedOffsetState, coverage *proto.Coverage) proto.Message {
	response := &proto.FetchOffsetsResponse{Items: make([]proto.FetchOffsetsResult, len(found)), Coverage: coverage}
	for i := range found {
		response.Items[i] = offsetsOf(&found[i])
	}
	return response
}
