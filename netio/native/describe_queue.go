package native

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// describeQueue handles DESCRIBE_QUEUE. It sends one shard request per requested partition, or one
// per shard if the request's All field is set.
func (s *session) describeQueue(id uint64, m *proto.DescribeQueueRequest) *proto.Error {
	topics, e := s.offsetScope(proto.CommandDescribeQueue, m.Group, len(m.Items))
	if e != nil {
		return e
	}
	if m.All {
		all := &survey[proto.QueuePartition]{scope: topics, group: m.Group, respond: allQueues,
			request: mail.Request{Kind: mail.RequestQueues, Offset: core.Offset(m.RetryingFrom), RecordsMax: m.RetryingMax},
			partitionOf: func(p *proto.QueuePartition) proto.TopicPartition {
				return proto.TopicPartition{TopicID: p.TopicID, Partition: p.Partition}
			}}
		return all.start(s, id, len(m.Items))
	}
	parts := &queueParts{scope: topics, request: m}
	return s.gather(id, len(m.Items), parts, func() {
		parts.response.Items = make([]proto.QueuePartition, len(m.Items))
	})
}

type queueParts struct {
	scope    scope
	request  *proto.DescribeQueueRequest
	response proto.DescribeQueueResponse
}

func (d *queueParts) build(i int, q *mail.Request) (core.ShardID, *proto.Error) {
	item := &d.request.Items[i]
	_, partition, e := d.scope.Partition(item.TopicID, item.Partition)
	if e != nil {
		return 0, e
	}
	q.Body, q.Offset, q.RecordsMax = d.request.Group, core.Offset(d.request.RetryingFrom), d.request.RetryingMax
	return d.scope.route(q, mail.RequestQueue, partition.ID), nil
}

func (d *queueParts) failed(i int, e *proto.Error) {
	d.scope.Stats.Fail(e.Code)
	item := &d.request.Items[i]
	d.response.Items[i] = proto.QueuePartition{TopicID: item.TopicID, Partition: item.Partition,
		Error: *e, LowOffset: -1, HighOffset: -1, HighWatermark: -1}
}

func (d *queueParts) onResponse(i int, a *mail.Response) {
	d.response.Items[i] = *a.Body.(*proto.QueuePartition)
	// Trim each result as it arrives. A request can name one partition many times, so untrimmed
	// lists would pile up in memory.
	boundBlockers(&d.response.Items[i], len(d.response.Items))
}

func (d *queueParts) finish() proto.Message { return &d.response }

// blockersBytesMax limits the bytes that one response uses to describe the oldest records of its
// partitions. It keeps the response within a frame even for a topic with the maximum number of
// partitions.
const blockersBytesMax = 512 << 10

// boundBlockers trims a partition's lists of records to an equal share of blockersBytesMax, given
// the number of partitions in the response. It copies the entries that it keeps, so that the full
// lists can be freed.
func boundBlockers(p *proto.QueuePartition, partitions int) {
	remaining := blockersBytesMax / partitions
	p.Blockers, p.Retrying = fitting(p.Blockers, remaining), fitting(p.Retrying, remaining)
	for i := range p.DeadPlaces {
		if remaining -= blockerBytes + len(p.DeadPlaces[i].Reason); remaining < 0 {
			p.DeadPlaces = slices.Clone(p.DeadPlaces[:i])
			break
		}
	}
}

// fitting returns the longest prefix of the list that fits in the remaining bytes.
func fitting(list []proto.QueueBlocker, remaining int) []proto.QueueBlocker {
	for i := range list {
		if remaining -= blockerBytes + len(list[i].MemberID) + len(list[i].Reason); remaining < 0 {
			return slices.Clone(list[:i])
		}
	}
	return list
}

// blockerBytes is slightly more than the encoded size of a proto.QueueBlocker without its strings.
const blockerBytes = 64

func allQueues(found []proto.QueuePartition, coverage *proto.Coverage) proto.Message {
	for i := range found {
		boundBlockers(&found[i], len(found))
	}
	return &proto.DescribeQueueResponse{Items: found, Coverage: coverage}
}
