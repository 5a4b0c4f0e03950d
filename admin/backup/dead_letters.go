package backup

import (
	"context"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// markRangesMax is the most ranges that MARK_DEAD_LETTERS accepts.
const markRangesMax = 1000

// deadLettersByTopic returns the states of dead letters by topic and partition.
func (j *Job) deadLettersByTopic(ctx context.Context) (map[pulsemq.TopicID]map[uint32][]DeadLetters, error) {
	all := map[pulsemq.TopicID]map[uint32][]DeadLetters{}
	topics, err := j.describe(ctx)
	for _, d := range topics {
		all[d.ID] = map[uint32][]DeadLetters{}
		for _, p := range d.Partitions {
			all[d.ID][p.Number], err = j.readDeadLetters(ctx, d.Name, p.Number)
			if err = j.unlessDeleted(ctx, d.Name, d.ID, err); err != nil {
				return nil, err
			}
		}
	}
	return all, err
}

// readDeadLetters returns a partition's replayed and discarded messages.
func (j *Job) readDeadLetters(ctx context.Context, topic string, partition uint32) (ranges []DeadLetters, _ error) {
	d, err := within(ctx, j, func(ctx context.Context) (pulsemq.DeadLetters, error) {
		return j.Client.Admin().DescribeDeadLetters(ctx, topic, partition)
	})
	for _, r := range d.Ranges {
		ranges = append(ranges, DeadLetters{r.BaseOffset, r.NextOffset, r.State == pulsemq.DeadLetterDiscarded})
	}
	return ranges, err
}

// restoredStates translates the ranges of a backup to the offsets of the restored partition.
type restoredStates struct {
	left   []DeadLetters // the ranges that end after the batches so far
	ranges []pulsemq.DeadLetterRange
}

// add translates the ranges within a batch of count records, which moves from one base offset to another.
func (s *restoredStates) add(from, to, count int64) {
	for ; len(s.left) > 0 && s.left[0].Base < from+count; s.left = s.left[1:] {
		d := s.left[0]
		r := pulsemq.DeadLetterRange{BaseOffset: to + max(d.Base-from, 0), NextOffset: to + min(d.Next-from, count),
			State: pulsemq.DeadLetterReplayed}
		if d.Discarded {
			r.State = pulsemq.DeadLetterDiscarded
		}
		switch last := len(s.ranges) - 1; {
		case r.BaseOffset >= r.NextOffset:
		case last >= 0 && s.ranges[last].NextOffset == r.BaseOffset && s.ranges[last].State == r.State:
			s.ranges[last].NextOffset = r.NextOffset
		default:
			s.ranges = append(s.ranges, r)
		}
		if d.Next > from+count {
			return
		}
	}
}

func (j *Job) restoreDeadLetters(ctx context.Context, topic string, partition uint32, s *restoredStates) error {
	for ranges := range slices.Chunk(s.ranges, markRangesMax) {
		if _, err := within(ctx, j, func(ctx context.Context) (int64, error) {
			return j.Client.Admin().MarkDeadLetters(ctx, topic, partition, ranges...)
		}); err != nil {
			return err
		}
	}
	return nil
}
