package mirror

import (
	"context"
	"fmt"
	"sort"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A replayed or discarded dead letter can't be made to wait again. If that state was not copied before a failover, a
// failback would bring it back, although the replayed job is lost.

// checkDeadLetters fails if a demoted topic has replayed or discarded a message that is waiting at the source.
func (m *Mirror) checkDeadLetters(ctx context.Context, s sourceTopic, d *pulsemq.TopicDescription) error {
	keys := make([]partitionKey, len(d.Partitions))
	for i := range keys {
		keys[i] = partitionKey{d.Name, int32(i)}
	}
	reader := &stateReader{Mirror: m}
	return inParallel(parallelMax, keys, func(key partitionKey) error {
		here, err := deadLettersIn(ctx, m.atDestination(key))
		if err != nil {
			return fmt.Errorf("cannot read the dead letters of partition %d: %w", key.number, err)
		} else if len(here) == 0 {
			return nil
		}
		source, err := deadLettersIn(ctx, reader.atSource(location{s.id, uint32(key.number), s.leaders[key.number].broker}))
		if err != nil {
			return fmt.Errorf("cannot read the dead letters of partition %d at the source: %w", key.number, err)
		}
		starts, err := m.source.offsets(ctx, logStart, key)
		if err != nil {
			return err
		}
		for _, r := range here {
			if offset := firstWaiting(source, max(r.BaseOffset, starts[key])); offset < r.NextOffset {
				return uncopiedState(key, offset, r.State)
			}
		}
		return nil
	})
}

// firstWaiting returns the first offset from the given one on that none of the ordered ranges has.
func firstWaiting(ranges []proto.DeadLetterRange, offset int64) int64 {
	i := sort.Search(len(ranges), func(i int) bool { return ranges[i].NextOffset > offset })
	for ; i < len(ranges) && ranges[i].BaseOffset <= offset; i++ {
		offset = ranges[i].NextOffset
	}
	return offset
}

func uncopiedState(key partitionKey, offset int64, state proto.DeadLetterState) error {
	verb := "replayed"
	if state == proto.DeadLetterStateDiscarded {
		verb = "discarded"
	}
	return permanent{fmt.Errorf("the dead letter at partition %d offset %d was %s here, but is still waiting at the source; replay or discard it there, or to copy the topic again, back it up, and then run pulsectl mirror demote --topic %s --discard --execute",
		key.number, offset, verb, core.Quote(key.topic))}
}
