package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// surveyItemsMax limits the partitions or topics that one request of a survey names.
const surveyItemsMax = 1000

// A survey collects a group's state from every partition. Leaders can change while it asks one broker
// after another, so it keeps track of the partitions that no response has covered yet.
type survey[T any] struct {
	admin *Admin
	group string
	// ask requests the named partitions from a broker, or all that it leads if none are named.
	ask func(ctx context.Context, node uint32, named []proto.TopicPartition) ([]T, *proto.Coverage, error)
	// identify returns a result's partition and error.
	identify func(*T) (proto.TopicPartition, *proto.Error)

	topics  []proto.MetadataTopic
	epoch   uint64 // the metadata version of topics
	names   map[TopicID]string
	results map[proto.TopicPartition]*T               // nil if the group doesn't use the partition
	hints   map[proto.TopicPartition]proto.LeaderHint // from rejections, in case the metadata is stale
	missing map[partKey]error                         // in the last round
	unused  map[TopicID]bool                          // the coordinator's response for each topic that it was asked about
}

// run returns the results of all topics, or only of the given one, sorted by topic and partition. It
// waits for elections, and fails if a partition stays unavailable. A partial Admin skips that partition.
// Topics that the group has never used don't need to be available.
func (s *survey[T]) run(ctx context.Context, only string) ([]T, error) {
	a := s.admin
	s.names, s.results = map[TopicID]string{}, map[proto.TopicPartition]*T{}
	s.unused, s.hints = map[TopicID]bool{}, map[proto.TopicPartition]proto.LeaderHint{}
	incomplete, skipAt := false, time.Now().Add(partialWait(ctx))
	err := a.client.do(ctx, a.client.usualCall(eachLeader("")), func(*conn.Conn, *cluster.Topic) error {
		err := s.round(ctx, only)
		if incomplete = err == nil && len(s.missing) > 0; !incomplete {
			return err
		}
		if s.dropUnusedTopics(ctx); a.absent != nil && ctx.Err() == nil && !time.Now().Before(skipAt) {
			return nil
		}
		return joinPartitions(s.missing)
	})
	if incomplete && a.absent != nil && ctx.Err() == nil {
		a.absent.skip(s.missing)
	} else if err != nil {
		return nil, err
	}
	var all []T
	for _, p := range slices.SortedFunc(maps.Keys(s.results), func(p, q proto.TopicPartition) int {
		return cmp.Or(cmp.Compare(s.names[p.TopicID], s.names[q.TopicID]), cmp.Compare(p.Partition, q.Partition))
	}) {
		if s.results[p] != nil {
			all = append(all, *s.results[p])
		}
	}
	return all, nil
}

// listTopics updates the survey's topics, unless an earlier round had newer ones. A broker that is cut off from
// the others can lack topics.
func (s *survey[T]) listTopics(ctx context.Context) error {
	var topics []proto.MetadataTopic
	epoch := uint64(math.MaxUint64)
	for page, err := range s.admin.topicPages(ctx) {
		if err != nil {
			return err
		}
		topics, epoch = append(topics, page.Topics...), min(epoch, page.MetadataEpoch)
	}
	if epoch >= s.epoch {
		s.topics, s.epoch = topics, epoch
	}
	return nil
}

// round asks the current leaders for the partitions that have no result yet.
func (s *survey[T]) round(ctx context.Context, only string) error {
	s.missing = map[partKey]error{}
	if err := s.listTopics(ctx); err != nil {
		return err
	}
	pending := map[uint32][]proto.TopicPartition{}
	for _, topic := range s.topics {
		if err := topic.Error.Err(); err != nil {
			return err
		}
		if only != "" && topic.Name != only || s.unused[topic.TopicID] {
			continue
		}
		s.names[topic.TopicID] = topic.Name
		for number, p := range topic.Partitions {
			id := proto.TopicPartition{TopicID: topic.TopicID, Partition: uint32(number)}
			if hint := s.hints[id]; hint.NodeID != 0 && hint.LeaderEpoch > p.LeaderEpoch {
				p.Leader = hint.NodeID
			}
			if _, done := s.results[id]; !done && !s.admin.absent.skipped(partKey{topic.Name, id.Partition}) {
				pending[p.Leader] = append(pending[p.Leader], id)
			}
		}
	}
	for node, partitions := range pending {
		err := error(ErrPartitionUnavailable.Errorf("the partition currently has no leader"))
		if node != 0 {
			if err = s.askLeader(ctx, node, partitions); err == nil {
				continue
			}
			if !leaderless(err) && !errors.Is(err, context.DeadlineExceeded) {
				return err // the request is rejected, whichever partition it is about
			}
			err = fmt.Errorf("node %d is not responding: %w", node, err)
		}
		for _, p := range partitions {
			if _, done := s.results[p]; !done {
				s.missing[partKey{s.names[p.TopicID], p.Partition}] = err
			}
		}
	}
	return nil
}

// dropUnusedTopics removes the missing partitions of the topics that the group has never used. If the group's
// coordinator doesn't respond, all of them stay missing.
func (s *survey[T]) dropUnusedTopics(ctx context.Context) {
	needed := map[string]bool{}
	for key := range s.missing {
		needed[key.topic] = true
	}
	var unchecked [][16]byte
	for id, name := range s.names {
		if _, checked := s.unused[id]; needed[name] && !checked {
			unchecked = append(unchecked, id)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, partialWait(ctx))
	defer cancel()
	for ids := range slices.Chunk(unchecked, surveyItemsMax) {
		response, err := exchange[proto.DescribeGroupResponse](ctx, s.admin.client, call{to: groupCoordinator(s.group), idempotent: true},
			&proto.DescribeGroupRequest{Group: s.group, CheckTopics: ids})
		if err != nil {
			break
		}
		for _, id := range ids {
			s.unused[id] = false
		}
		for _, id := range response.UnusedTopics {
			s.unused[id], needed[s.names[id]] = true, false
		}
	}
	maps.DeleteFunc(s.missing, func(key partKey, _ error) bool { return !needed[key.topic] })
}

// askLeader collects a broker's partitions. A partial Admin waits only once for a broker that hangs.
func (s *survey[T]) askLeader(ctx context.Context, node uint32, expected []proto.TopicPartition) error {
	absent := s.admin.absent
	if absent == nil || !s.admin.client.cluster.Several() {
		return s.collect(ctx, node, expected)
	}
	if err, silent := absent.silent.Load(node); silent {
		return err.(error)
	}
	wait, cancel := context.WithTimeout(ctx, partialWait(ctx))
	defer cancel()
	err := s.collect(wait, node, expected)
	if err != nil && wait.Err() != nil && ctx.Err() == nil {
		absent.silent.Store(node, err)
	}
	return err
}

// collect asks a broker for all its partitions, and then by name for the expected ones that it did not
// cover.
func (s *survey[T]) collect(ctx context.Context, node uint32, expected []proto.TopicPartition) error {
	items, coverage, err := s.ask(ctx, node, nil)
	if err != nil {
		return err
	}
	found := map[proto.TopicPartition]*T{}
	for i := range items {
		p, _ := s.identify(&items[i])
		found[p] = &items[i]
	}
	covered := coveredBy(coverage)
	var uncovered []proto.TopicPartition
	for _, p := range expected {
		if covered[p] {
			s.results[p] = found[p]
		} else {
			uncovered = append(uncovered, p)
		}
	}
	for named := range slices.Chunk(uncovered, surveyItemsMax) {
		if items, _, err = s.ask(ctx, node, named); err != nil {
			return err
		}
		if len(items) != len(named) {
			return ErrInternal.Errorf("the broker returned %d results for %d partitions", len(items), len(named))
		}
		for i, p := range named {
			switch _, e := s.identify(&items[i]); e.Code {
			case proto.CodeNone:
				s.results[p] = &items[i]
			case ErrUnknownGroup, ErrGroupKindMismatch, ErrUnknownTopic:
				s.results[p] = nil
			default:
				s.missing[partKey{s.names[p.TopicID], p.Partition}] = e
				if e.Leader != nil {
					s.hints[p] = *e.Leader
				}
			}
		}
	}
	return nil
}

// coveredBy returns the set of partitions in a coverage, which may be nil.
func coveredBy(c *proto.Coverage) map[proto.TopicPartition]bool {
	covered := map[proto.TopicPartition]bool{}
	for i := 0; c != nil && i < len(c.Topics); i++ {
		for _, number := range c.Topics[i].Partitions {
			covered[proto.TopicPartition{TopicID: c.Topics[i].TopicID, Partition: number}] = true
		}
	}
	return covered
}
