package operate

import (
	"cmp"
	"context"
	"fmt"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// ReplayCountTime is how long a list of dead-letter topics waits for their states.
const ReplayCountTime = 10 * time.Second

// DeadLetterStates are the states of the messages in one partition of a dead-letter topic.
type DeadLetterStates struct {
	topic      string
	partition  uint32
	start, end int64
	marks      deadletter.Marks
	groups     map[string]int64 // the progress of replays below feature level 9 that marks doesn't include
}

// ReadDeadLetterStates returns the states of one partition, or of AllPartitions in order.
func ReadDeadLetterStates(ctx context.Context, a *pulsemq.Admin, topic string, partition int64) ([]*DeadLetterStates, error) {
	partitions, err := partitionsOf(ctx, a, topic, partition)
	if err != nil {
		return nil, err
	}
	all, errs := InParallel(partitions, func(p pulsemq.PartitionDescription) (*DeadLetterStates, error) {
		d, err := a.DescribeDeadLetters(ctx, topic, p.Number)
		s := &DeadLetterStates{topic, p.Number, d.LogStartOffset, d.HighWatermark, d.Ranges, map[string]int64{}}
		for _, g := range d.ReplayGroups {
			s.groups[g.Group] = g.Committed
		}
		return s, err
	})
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	return all, addReplaysToTopics(ctx, a, topic, all)
}

// CountDeadLetter parses a record of the partition, and adds its state.
func (s *DeadLetterStates) CountDeadLetter(r *pulsemq.Record) DeadLetter {
	l := NewDeadLetter(r)
	if l.State = s.marks.State(r.Offset); l.State == pulsemq.DeadLetterWaiting && s.sentByFilteredReplay(&l) {
		l.State = pulsemq.DeadLetterReplayed
	}
	return l
}

func (s *DeadLetterStates) count(state pulsemq.DeadLetterState) int64 {
	if state == pulsemq.DeadLetterWaiting {
		return s.end - s.start - s.count(pulsemq.DeadLetterReplayed) - s.count(pulsemq.DeadLetterDiscarded)
	}
	return s.marks.Count(state, s.start, s.end)
}

// readGapMax is the number of unwanted messages that are cheaper to read than to skip with a new request.
const readGapMax = 1000

// read calls each for the partition's messages, until it returns false. With waitingOnly, it leaves out those
// that marks includes. It calls skipped, unless that is nil, for messages that are corrupt or deleted.
func (s *DeadLetterStates) read(ctx context.Context, c *pulsemq.Client, waitingOnly bool, skipped func(error),
	each func(*DeadLetter) bool) error {
	var taken deadletter.Marks
	if waitingOnly {
		taken = s.marks
	}
	ranges, more := taken.Waiting(pulsemq.DeadLetterRange{BaseOffset: s.start, NextOffset: s.end}), true
	for more && len(ranges) > 0 {
		base, next := ranges[0].BaseOffset, ranges[0].NextOffset
		for ranges = ranges[1:]; len(ranges) > 0 && ranges[0].BaseOffset-next <= readGapMax; ranges = ranges[1:] {
			next = ranges[0].NextOffset
		}
		err := readRangeReporting(ctx, c, s.topic, s.partition, base, next, skipped, func(r *pulsemq.Record) bool {
			if taken.State(r.Offset) == pulsemq.DeadLetterWaiting {
				more = each(new(s.CountDeadLetter(r)))
			}
			return more
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// ReplayCount counts the messages of a dead-letter topic by state.
type ReplayCount struct {
	Waiting   *int64 `json:"waiting,omitempty" doc:"The number of messages that are neither replayed nor discarded. Absent if the states cannot be read."`
	Replayed  *int64 `json:"replayed,omitempty" doc:"The number of replayed messages."`
	Discarded *int64 `json:"discarded,omitempty" doc:"The number of discarded messages. The fields waiting, replayed and discarded add up to the total."`
}

// CountReplayed returns a count for each topic, even on error. The error explains why a count is
// empty. It updates the topics' totals, so that the counts add up.
func CountReplayed(ctx context.Context, a *pulsemq.Admin, topics []*DeadLetterTopic) ([]ReplayCount, error) {
	counts, errs := InParallel(topics, func(d *DeadLetterTopic) (ReplayCount, error) {
		states, err := ReadDeadLetterStates(ctx, a, d.Topic, AllPartitions)
		if err != nil {
			return ReplayCount{}, fmt.Errorf("topic %s: %w", d.Topic, err)
		}
		waiting, replayed := countState(states, pulsemq.DeadLetterWaiting), countState(states, pulsemq.DeadLetterReplayed)
		discarded := countState(states, pulsemq.DeadLetterDiscarded)
		d.Records = waiting + replayed + discarded
		return ReplayCount{&waiting, &replayed, &discarded}, nil
	})
	return counts, cmp.Or(errs...)
}

func countState(states []*DeadLetterStates, state pulsemq.DeadLetterState) (n int64) {
	for _, s := range states {
		n += s.count(state)
	}
	return n
}

// groupCountDeadLettersMax limits the waiting messages that are read to find their queue groups.
const groupCountDeadLettersMax = 50_000

// countWaitingByGroup reads the waiting messages, and counts them by the queue group in which they failed. It
// returns nil if they are too many or cannot be read.
func countWaitingByGroup(ctx context.Context, c *pulsemq.Client, states []*DeadLetterStates) map[string]int64 {
	if countState(states, pulsemq.DeadLetterWaiting) > groupCountDeadLettersMax {
		return nil
	}
	counts, bytes := map[string]int64{}, 0
	for _, s := range states {
		err := s.read(ctx, c, true, nil, func(l *DeadLetter) bool {
			if l.Foreign == nil && l.State == pulsemq.DeadLetterWaiting {
				counts[l.Provenance.Group]++
			}
			bytes += len(l.Key) + len(l.Value)
			return bytes < searchBytes
		})
		if err != nil || bytes >= searchBytes {
			return nil
		}
	}
	return counts
}
