package mirror

import (
	"context"
	"maps"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A Kafka client can commit a negative offset. kafkajs uses -2 for earliest and -1 for latest. Such a commit marks no
// message as processed, so it is always safe. It replaces a position only as any other reset does (see merge).

// negativeCommits returns a group's negative commits in the partitions that are running.
func (m *Mirror) negativeCommits(g *sourceGroup, c *checkpoint) map[partitionKey]commit {
	return m.mirroredCommits(&sourceGroup{commits: g.negative}, c)
}

// copyNegativeCommits writes a group's negative commits. previous has the source's offsets at the last copy.
func (m *Mirror) copyNegativeCommits(ctx context.Context, g *sourceGroup, commits, previous map[partitionKey]commit,
	confirm confirmer) error {
	ctx, cancel := m.request(ctx)
	defer cancel()
	offsets, err := m.admin.ReadGroupOffsets(ctx, g.name, partitionsByTopic(commits))
	if err != nil {
		return err
	}
	var changes []pulsemq.GroupOffset
	for _, o := range offsets {
		key := partitionKey{o.Topic, int32(o.Partition)}
		source := commits[key]
		if o.NegativeCommit == source.offset || o.Committed >= 0 && !m.wasSetBack(g, key, source.offset, previous) {
			continue
		}
		if _, err := confirm(key.topic); err != nil {
			return err
		}
		o.Committed, o.NegativeCommit, o.Metadata = -1, source.offset, source.metadata
		changes = append(changes, o)
	}
	if len(changes) == 0 {
		return nil
	}
	// A promotion or another mirror may have copied newer offsets than the checkpoint's.
	now := &sourceGroup{name: g.name}
	if m.source.readCommits(ctx, []*sourceGroup{now}, false, slices.Collect(maps.Keys(commits))); now.err != nil {
		return now.err
	} else if len(now.commits) > 0 {
		return errSuperseded
	}
	return m.replaceOffsets(ctx, g.name, changes)
}
