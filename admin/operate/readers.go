package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// readersTime bounds the search for the groups of a topic, which takes a request for each group.
const readersTime = 5 * time.Second

// reader is a group's position in one partition.
type reader struct {
	group, topic string
	partition    uint32
	queue        *pulsemq.QueuePartition // nil for a consumer group
}

// listReaders returns the positions of the groups that the caller may see, ordered by group. With
// an error, it returns those that it has found so far.
func listReaders(ctx context.Context, a *pulsemq.Admin) (readers []reader, err error) {
	ctx, cancel := context.WithTimeout(ctx, readersTime)
	defer cancel()
	for g, listErr := range a.ListGroups(ctx) {
		if err = listErr; err != nil {
			break
		}
		if readers, err = appendReaders(ctx, a, readers, g); err != nil {
			err = fmt.Errorf("group %q: %w", g.Group, err)
			break
		}
	}
	slices.SortStableFunc(readers, func(a, b reader) int { return strings.Compare(a.group, b.group) })
	return readers, err
}

// QueueGroupsOf returns the names of the queue groups that read a topic.
func QueueGroupsOf(ctx context.Context, a *pulsemq.Admin, topic string) (groups []string, _ error) {
	readers, err := listReaders(ctx, a)
	for _, r := range readers {
		if r.queue != nil && r.topic == topic {
			groups = append(groups, r.group)
		}
	}
	return slices.Compact(groups), err
}

func appendReaders(ctx context.Context, a *pulsemq.Admin, readers []reader,
	g pulsemq.GroupListing) (_ []reader, err error) {
	switch {
	case g.Kind == pulsemq.GroupQueue:
		var partitions []pulsemq.QueuePartition
		partitions, err = a.DescribeQueue(ctx, g.Group)
		for i, p := range partitions {
			readers = append(readers, reader{g.Group, p.Topic, p.Partition, &partitions[i]})
		}
	case !strings.HasPrefix(g.Group, alert.ReplayGroupPrefix):
		var offsets []pulsemq.GroupOffset
		offsets, err = a.GroupOffsets(ctx, g.Group)
		for _, o := range offsets {
			readers = append(readers, reader{group: g.Group, topic: o.Topic, partition: o.Partition})
		}
	}
	if errors.Is(err, pulsemq.ErrUnknownGroup) { // it was deleted after it was listed
		err = nil
	}
	return readers, err
}
