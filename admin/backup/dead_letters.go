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

// restoreDeadLetters marks the replayed and discarded messages that are within a restored partition.
func (j *Job) restoreDeadLetters(ctx context.Context, p *restoredPartition) error {
	var all []pulsemq.DeadLetterRange
	for _, d := range p.DeadLetters {
		r := pulsemq.DeadLetterRange{BaseOffset: max(d.Base, p.logStart()), NextOffset: min(d.Next, p.Next),
			State: pulsemq.DeadLetterReplayed}
		if d.Discarded {
			r.State = pulsemq.DeadLetterDiscarded
		}
		if r.BaseOffset < r.NextOffset {
			all = append(all, r)
		}
	}
	for ranges := range slices.Chunk(all, markRangesMax) {
		if _, err := within(ctx, j, func(ctx context.Context) (int64, error) {
			return j.Client.Admin().MarkDeadLetters(ctx, p.topic.Name, p.number, ranges...)
		}); err != nil {
			return err
		}
	}
	return nil
}
