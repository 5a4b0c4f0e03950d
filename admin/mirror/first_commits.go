package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// Until a Kafka consumer commits in a partition, only that consumer knows its position there. If it started at the
// latest message and is busy with other partitions, a switch would skip the messages that have arrived since. A demotion
// therefore lets such a group run for as long as it keeps committing. One that has stopped committing has most likely
// caught up, and the partition's messages are older than its start. The promotion warns in both cases (start.go).

// commitQuietPeriod is longer than the 5 seconds between the automatic commits of Kafka's clients.
const commitQuietPeriod = 7 * time.Second

// watchFirstCommits returns the step of drain that waits for those groups. It gives up after limit, because a group
// with a large backlog must not prevent a switch.
func (m *Mirror) watchFirstCommits(limit time.Duration) func(context.Context, []string) ([]Obstacle, error) {
	type progress struct {
		sum int64 // of the group's offsets
		at  time.Time
	}
	last, deadline := map[string]progress{}, time.Now().Add(limit)
	return func(ctx context.Context, topics []string) (obstacles []Obstacle, _ error) {
		if !time.Now().Before(deadline) {
			return nil, nil
		}
		err := m.eachOwnGroup(ctx, func(g pulsemq.GroupListing) error {
			if g.Kind == pulsemq.GroupQueue || g.Members == 0 {
				return nil
			}
			offsets, err := m.assignedOffsets(ctx, g.Group, topics)
			i := slices.IndexFunc(offsets, func(o pulsemq.GroupOffset) bool {
				return o.Committed < 0 && o.NegativeCommit >= -1 && o.LogStartOffset < o.HighWatermark
			})
			if err != nil || i < 0 {
				return err
			}
			sum := int64(0)
			for _, o := range offsets {
				sum += o.Committed
			}
			if before, known := last[g.Group]; !known || before.sum != sum {
				last[g.Group] = progress{sum, time.Now()}
			}
			if time.Since(last[g.Group].at) < commitQuietPeriod {
				// It omits the group, because operators stop the consumers of the groups that a demotion names.
				obstacles = append(obstacles, Obstacle{ReasonLag, offsets[i].Topic, fmt.Sprintf(
					"a consumer has not committed in topic %s partition %d yet; keep it running (this wait ends in at most %v)",
					core.Quote(offsets[i].Topic), offsets[i].Partition, time.Until(deadline).Round(time.Second))})
			}
			return nil
		})
		return obstacles, err
	}
}

// assignedOffsets returns a group's offsets in those partitions of some topics that its members have.
func (m *Mirror) assignedOffsets(ctx context.Context, group string, topics []string) ([]pulsemq.GroupOffset, error) {
	d, err := m.admin.DescribeGroup(ctx, group)
	partitions := map[string][]uint32{}
	for _, member := range d.Members {
		for _, p := range member.Partitions {
			if slices.Contains(topics, p.Topic) {
				partitions[p.Topic] = append(partitions[p.Topic], p.Partition)
			}
		}
	}
	if len(partitions) == 0 {
		return nil, err
	}
	return m.admin.ReadGroupOffsets(ctx, group, partitions)
}
