package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// skipUnavailable takes the topics that have an unavailable partition out of this run, so that they
// don't prevent a backup of the others. Their earlier backups stay as they are.
func (j *Job) skipUnavailable(ctx context.Context) error {
	j.skipped = nil
	names, err := j.topicNames(ctx)
	for _, name := range names {
		describe := j.describeTopic
		if len(j.skipped) > 0 { // elections have had their time
			describe = j.describeNow
		}
		d, err := describe(ctx, name)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(d.Partitions, func(p pulsemq.PartitionDescription) bool { return p.Err != nil }); i >= 0 {
			j.skipped = append(j.skipped, skippedTopic{name, fmt.Errorf("partition %d: %w", i, d.Partitions[i].Err)})
		}
	}
	return err
}

type skippedTopic struct {
	name  string
	cause error
}

// skippedError names the topics that skipUnavailable took out. It is nil if there are none.
func (j *Job) skippedError() (err error) {
	for _, t := range j.skipped {
		err = errors.Join(err, fmt.Errorf("skipped topic %s: %w", t.name, t.cause))
	}
	return err
}

// groupOffsets returns a group's offsets in the given topics, or in all topics if every is set. It needs
// only the partitions of those topics.
func (j *Job) groupOffsets(ctx context.Context, group string, topics []string, every bool) (
	all []pulsemq.GroupOffset, err error) {
	if every {
		topics = []string{""}
	}
	for _, topic := range topics {
		offsets, err := within(ctx, j, func(ctx context.Context) ([]pulsemq.GroupOffset, error) {
			return j.Client.Admin().GroupOffsetsIn(ctx, group, topic)
		})
		if err != nil {
			return nil, err
		}
		all = append(all, offsets...)
	}
	return all, nil
}
