package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// listOffsets handles LIST_OFFSETS. It sends one shard request per item in the client's request.
func (s *session) listOffsets(id uint64, m *proto.ListOffsetsRequest) *proto.Error {
	parts := &offsetParts{scope: s.scope(), request: m}
	count := len(m.Items)
	if count > scatterPartsMax {
		return proto.CodeInvalidRequest.Errorf("the request has %d items, but the limit is %d: split it into several requests",
			count, scatterPartsMax)
	}
	return s.gather(id, count, parts, func() { parts.response.Items = make([]proto.ListOffsetsResult, count) })
}

type offsetParts struct {
	scope    scope
	request  *proto.ListOffsetsRequest
	response proto.ListOffsetsResponse
}

func (o *offsetParts) build(i int, q *mail.Request) (core.ShardID, *proto.Error) {
	item := &o.request.Items[i]
	if !item.Kind.Valid() {
		return 0, proto.CodeInvalidRequest.Errorf("invalid kind %d: must be 0 (earliest), 1 (latest), 2 (timestamp), 3 (max timestamp) or 4 (append time)",
			uint8(item.Kind))
	}
	_, partition, e := o.scope.Partition(item.TopicID, item.Partition)
	if e != nil {
		return 0, e
	}
	shard := o.scope.route(q, mail.RequestListOffset, partition.ID)
	q.LeaderEpoch = core.LeaderEpoch(item.LeaderEpoch)
	switch item.Kind {
	case proto.OffsetKindEarliest:
		q.Lookup = mail.LookupEarliest
	case proto.OffsetKindLatest:
		q.Lookup = mail.LookupLatest
	case proto.OffsetKindTimestamp:
		q.Lookup = mail.LookupTime
		q.Timestamp = item.TimestampMs
	case proto.OffsetKindMaxTimestamp:
		q.Lookup = mail.LookupMaxTimestamp
	case proto.OffsetKindAppendTime:
		q.Lookup, q.Timestamp = mail.LookupAppendTime, max(0, item.TimestampMs)
	}
	return shard, nil
}

func (o *offsetParts) failed(i int, e *proto.Error) {
	o.scope.Stats.Fail(e.Code)
	o.response.Items[i] = proto.ListOffsetsResult{Error: *e, Offset: -1, TimestampMs: -1,
		LeaderEpoch: -1}
}

func (o *offsetParts) onResponse(i int, a *mail.Response) {
	o.response.Items[i] = proto.ListOffsetsResult{
		Offset:      int64(a.Offset),
		TimestampMs: a.Timestamp,
		LeaderEpoch: int32(a.LeaderEpoch),
	}
	if o.request.Items[i].Kind == proto.OffsetKindLatest {
		o.response.Items[i].ActualHighWatermark = actualHighWatermark(a)
	}
}

func (o *offsetParts) finish() proto.Message { return &o.response }
