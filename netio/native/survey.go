package native

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// coverageBytesMax keeps a response with a coverage within a frame. It is enough for 10,000 topics.
const coverageBytesMax = 256 << 10

// survey asks every shard about a group, for a request whose All field is set. A shard responds
// with one T for each partition that the group uses.
type survey[T any] struct {
	scope       scope
	group       string
	request     mail.Request // without its body
	partitionOf func(*T) proto.TopicPartition
	respond     func([]T, *proto.Coverage) proto.Message

	shards    []mail.Survey
	found     []T
	rejection *proto.Error
}

// start asks the shards. It returns an error if the request also names partitions.
func (v *survey[T]) start(s *session, id uint64, items int) *proto.Error {
	if items > 0 {
		return proto.CodeInvalidRequest.Errorf("items must be empty when all is set, but it has %d entries", items)
	}
	shards := s.reactor.Shards()
	return s.gather(id, shards, v, func() { v.shards = make([]mail.Survey, shards) })
}

func (v *survey[T]) build(i int, q *mail.Request) (core.ShardID, *proto.Error) {
	v.shards[i].Group = v.group
	q.Kind, q.Offset, q.RecordsMax = v.request.Kind, v.request.Offset, v.request.RecordsMax
	q.LeaderEpoch, q.Wait, q.Body = -1, v.scope.settings.RequestTimeout, &v.shards[i]
	return core.ShardID(i), nil
}

func (v *survey[T]) failed(_ int, e *proto.Error) {
	v.scope.Stats.Fail(e.Code)
	v.rejection = e
}

func (v *survey[T]) onResponse(_ int, a *mail.Response) { v.found = append(v.found, a.Body.([]T)...) }

func (v *survey[T]) finish() proto.Message {
	if v.rejection != nil {
		return v.rejection
	}
	v.found = slices.DeleteFunc(v.found, func(item T) bool { return v.scope.hides(v.partitionOf(&item).TopicID) })
	slices.SortFunc(v.found, func(a, b T) int {
		p, q := v.partitionOf(&a), v.partitionOf(&b)
		return cmp.Or(slices.Compare(p.TopicID[:], q.TopicID[:]), cmp.Compare(p.Partition, q.Partition))
	})
	// Both shards may have answered for a partition that moved meanwhile.
	v.found = slices.CompactFunc(v.found, func(a, b T) bool { return v.partitionOf(&a) == v.partitionOf(&b) })
	return v.respond(v.found, v.coverage())
}

// coverage lists the partitions that the shards searched, or returns nil if there are too many.
func (v *survey[T]) coverage() *proto.Coverage {
	const topicBytes, partitionBytes = 24, 4
	byTopic, bytes := map[core.TopicID][]uint32{}, 0
	for i := range v.shards {
		for _, p := range v.shards[i].Served {
			byTopic[p.TopicID] = append(byTopic[p.TopicID], p.Partition)
			if bytes += partitionBytes; bytes+len(byTopic)*topicBytes > coverageBytesMax {
				return nil
			}
		}
	}
	c := &proto.Coverage{}
	for id, partitions := range byTopic {
		if !v.scope.hides(id) {
			slices.Sort(partitions)
			c.Topics = append(c.Topics, proto.CoveredTopic{TopicID: id, Partitions: slices.Compact(partitions)})
		}
	}
	slices.SortFunc(c.Topics, func(a, b proto.CoveredTopic) int { return slices.Compare(a.TopicID[:], b.TopicID[:]) })
	return c
}
