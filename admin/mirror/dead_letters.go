package mirror

import (
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// markRangesMax is the most ranges that MARK_DEAD_LETTERS accepts.
const markRangesMax = 1000

// noteDeadLetterTopic makes every round read the states of a topic's messages.
func (m *Mirror) noteDeadLetterTopic(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.standby.deadLetterTopics[name] = true
}

// readDeadLetters adds the replayed and discarded messages to the checkpoint. Any topic may have been a
// dead-letter topic once, but only the known ones are read unless all is set.
func (r *stateReader) readDeadLetters(ctx context.Context, topics []*topic, all bool) error {
	var partitions []*partition
	r.mu.Lock()
	for _, t := range topics {
		if all || r.standby.deadLetterTopics[t.name] {
			partitions = append(partitions, t.partitions...)
		}
	}
	r.mu.Unlock()
	r.checkpoint.deadLetters = map[*partition][]proto.DeadLetterRange{}
	return inParallel(parallelGroupsMax, partitions, func(p *partition) error {
		ranges, err := deadLettersIn(ctx, r.atSource(r.locate(p)))
		if err != nil {
			return fmt.Errorf("topic %s partition %d: %w", core.Quote(p.key.topic), p.key.number, err)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if !slices.Equal(ranges, p.deadLetters) {
			r.checkpoint.deadLetters[p], r.standby.deadLetterTopics[p.key.topic] = ranges, true
		}
		return nil
	})
}

func deadLettersIn(ctx context.Context, p jobstate.Partition) (ranges []proto.DeadLetterRange, _ error) {
	for from := int64(0); ; from = ranges[len(ranges)-1].NextOffset {
		var page proto.DescribeDeadLettersResponse
		if err := p.Call(ctx, func(id pulsemq.TopicID) proto.Message {
			return &proto.DescribeDeadLettersRequest{TopicID: id, Partition: p.Number, FromOffset: from}
		}, &page); err != nil {
			return nil, err
		}
		for _, r := range page.Ranges {
			r.BaseOffset = max(r.BaseOffset, from, page.LogStartOffset)
			ranges = append(ranges, r)
		}
		if !page.More || len(page.Ranges) == 0 {
			return ranges, nil
		}
	}
}

// writeDeadLetters marks the ranges that the destination lacks.
func (m *Mirror) writeDeadLetters(ctx context.Context, p *partition, want []proto.DeadLetterRange, confirm confirmer) error {
	if !m.isMirroring(p.topic) {
		return nil
	}
	to := m.atDestination(p.key)
	stored, err := deadLettersIn(ctx, to)
	missing := slices.DeleteFunc(slices.Clone(want), func(r proto.DeadLetterRange) bool {
		i := sort.Search(len(stored), func(i int) bool { return stored[i].NextOffset >= r.NextOffset })
		return i < len(stored) && stored[i].BaseOffset <= r.BaseOffset && stored[i].State == r.State
	})
	if err == nil && len(missing) > 0 {
		_, err = confirm(p.key.topic)
	}
	for ranges := range slices.Chunk(missing, markRangesMax) {
		if err == nil {
			err = to.Call(ctx, func(pulsemq.TopicID) proto.Message {
				return &proto.MarkDeadLettersRequest{TopicID: p.topic.id, Partition: to.Number, Ranges: ranges, Again: true}
			}, new(proto.MarkDeadLettersResponse))
		}
	}
	if err != nil {
		return fmt.Errorf("the dead letters in topic %s: %w", core.Quote(p.key.topic), err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p.deadLetters = want
	return nil
}
