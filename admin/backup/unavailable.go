package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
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
		if j.seen[name] = false; errors.Is(err, pulsemq.ErrUnknownTopic) && len(j.Topics) == 0 {
			continue
		} else if err != nil {
			return err
		}
		if i := slices.IndexFunc(d.Partitions, func(p pulsemq.PartitionDescription) bool { return p.Err != nil }); i >= 0 &&
			j.unlessDeleted(ctx, name, d.ID, d.Partitions[i].Err) != nil {
			j.skipped = append(j.skipped, skippedTopic{name, fmt.Errorf("partition %d: %w", i, d.Partitions[i].Err)})
		}
	}
	return err
}

// leavesOutdated reports whether the backup keeps an earlier copy of a skipped topic.
func (j *Job) leavesOutdated(m *Manifest) bool {
	return slices.ContainsFunc(j.skipped, func(t skippedTopic) bool { return m.topic(t.name) != nil })
}

var errSharesTransactions = errors.New("its new transactions may also have messages in a skipped topic; to copy it anyway, back it up to another directory")

// skipTransactional also skips the topics that have new transactions, and returns the others.
func (j *Job) skipTransactional(ctx context.Context, m *Manifest, topics []pulsemq.TopicDescription) (
	kept []pulsemq.TopicDescription, _ error) {
	read := j.cutReader(ctx)
	for _, d := range topics {
		_, found := m.Unfinished[d.ID.String()] // the broker may no longer have those records to check
		for i := 0; i < len(d.Partitions) && !found; i++ {
			p := &d.Partitions[i]
			from := p.LogStartOffset
			if t := m.topic(d.Name); t != nil && t.ID == d.ID.String() && i < len(t.Partitions) {
				from, found = max(from, t.Partitions[i].Next), len(t.Partitions[i].LeftOut) > 0
			}
			c := cut{topic: d.Name, id: d.ID, number: p.Number}
			if err := c.eachTransactional(from, p.HighWatermark, read, func(proto.Batch) { found = true }); err != nil {
				return nil, err
			}
		}
		if found {
			j.skipped = append(j.skipped, skippedTopic{d.Name, errSharesTransactions})
		} else {
			kept = append(kept, d)
		}
	}
	return kept, nil
}

type skippedTopic struct {
	name  string
	cause error
}

func (j *Job) isSkipped(name string) bool {
	return slices.ContainsFunc(j.skipped, func(t skippedTopic) bool { return t.name == name })
}

// skippedError names the skipped topics. It is nil if there are none.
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
