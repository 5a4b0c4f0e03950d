package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A source has no promoted offsets if an operator has removed them, or if an early release promoted it. A demoted topic
// is then continued only if the source still has each partition's last message. Finding no difference is not enough,
// because the source may have compacted or deleted the messages that differ. The source must also have no later message
// within the partition's offsets, such as at a transaction's marker, because the mirror would never copy it.

// checkLastMessages fails unless the source has the last message of each partition of a demoted topic.
func (m *Mirror) checkLastMessages(ctx context.Context, s sourceTopic, d *pulsemq.TopicDescription) error {
	var partitions []*partition
	t := &topic{name: d.Name, sourceID: s.id}
	for i, p := range d.Partitions {
		if p.Err != nil {
			return p.Err
		}
		if p.LogEndOffset > 0 {
			partitions = append(partitions, &partition{key: partitionKey{d.Name, int32(i)}, topic: t, leader: s.leaders[i],
				start: p.LogStartOffset, next: p.LogEndOffset})
		}
	}
	return inParallel(parallelMax, partitions, func(p *partition) error {
		found, err := m.sourceHasLastMessage(ctx, p)
		if errors.As(err, &divergence{}) || err == nil && !found {
			return mustDiscard(d.Name, "the source has neither "+keyPromoted+" nor this topic's last messages")
		}
		return err
	})
}

// sourceHasLastMessage compares a partition's tail with the source. A partition whose messages both sites have
// deleted needs no comparison.
func (m *Mirror) sourceHasLastMessage(ctx context.Context, p *partition) (bool, error) {
	starts, err := m.source.offsets(ctx, logStart, p.key)
	if err != nil {
		return false, err
	}
	from := max(p.start, starts[p.key])
	if from >= p.next {
		return p.start == p.next && starts[p.key] >= p.next, nil
	}
	t, err := m.readTail(ctx, p.key, from, p.next)
	if t == nil {
		return false, err
	}
	f := &fetcher{Mirror: m, broker: p.leader.broker}
	for p.tail = t; p.tail != nil; {
		offset := p.fetchOffset()
		parts, err := f.send(ctx, fetchRequest([]*partition{p}, 0))
		if err != nil {
			return false, err
		}
		if part := parts[p.key]; part != nil {
			batches, next, _ := committedBatches(part.RecordBatches, part.AbortedTransactions) // an invalid batch ends the progress
			if err = kerr.ErrorForCode(part.ErrorCode); err == nil {
				err = m.compareTail(ctx, p, part, batches, next)
			}
		}
		if err != nil || p.tail != nil && p.fetchOffset() == offset {
			err = cmp.Or(m.checkSourceEnd(ctx, p), err, errors.New("the source returned no messages"))
			return false, fmt.Errorf("cannot compare partition %d with the source: %w", p.key.number, err)
		}
	}
	return t.lastEqual, nil
}
