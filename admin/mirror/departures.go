package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// A group that leaves a topic at the source leaves it at the destination too. The mirror deletes only offsets that
// it has seen at the source, because any others may belong to a group that has moved to the destination (ADR 25).

// seenOffsets has the highest offsets that a group has had at the source, by topic and partition.
type seenOffsets map[string]map[uint32]int64

// copyDepartures records a checkpoint's offsets. If it is safe, it also deletes those that the source has deleted.
func (m *Mirror) copyDepartures(ctx context.Context, c *checkpoint, confirm confirmer) error {
	if !m.source.isPulseMQ.Load() {
		return nil
	}
	previous := m.seen
	if m.seen = map[string]seenOffsets{}; c.partial {
		maps.Copy(m.seen, previous)
	}
	for _, g := range c.groups {
		if m.seen[g.name] = previous[g.name]; previous[g.name] == nil {
			m.seen[g.name] = seenOffsets{}
		}
	}
	remaining := sync.OnceValues(func() (map[string]*sourceGroup, error) { return m.listSourceGroups(ctx) })
	return inParallel(parallelGroupsMax, c.groups, func(g *sourceGroup) error {
		seen := m.seen[g.name]
		left := seen.update(g)
		if c.provisional || g.err != nil || len(left) == 0 {
			return nil
		}
		// A group that was deleted after it was listed has no offsets either, and deletions are not copied.
		if listed, err := remaining(); listed[g.name] == nil {
			return err
		}
		for topic, offsets := range left {
			switch err := m.leaveTopic(ctx, c, g, topic, offsets, confirm); {
			case errors.Is(err, errSuperseded):
				continue
			case err != nil && !errors.Is(err, pulsemq.ErrGroupNotEmpty) && !errors.Is(err, pulsemq.ErrUnknownGroup):
				return fmt.Errorf("group %s: cannot leave topic %s: %w", core.Quote(g.name), core.Quote(topic), err)
			}
			delete(seen, topic)
		}
		return nil
	})
}

// listSourceGroups lists the source's groups. After an error, some may be missing.
func (m *Mirror) listSourceGroups(ctx context.Context) (map[string]*sourceGroup, error) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	groups, err := m.source.groups(ctx, m.options.Groups)
	byName := map[string]*sourceGroup{}
	for _, g := range groups {
		byName[g.name] = g
	}
	return byName, err
}

// update adds a group's offsets, and returns the topics in which it no longer has any.
func (s seenOffsets) update(g *sourceGroup) (left seenOffsets) {
	left = maps.Clone(s)
	for key := range g.negative {
		delete(left, key.topic)
	}
	for key, committed := range g.commits {
		if delete(left, key.topic); s[key.topic] == nil {
			s[key.topic] = map[uint32]int64{}
		}
		if jobs := g.jobs[key]; jobs != nil { // they were read later
			committed.offset = jobs.Committed()
		}
		offsets, number := s[key.topic], uint32(key.number)
		offsets[number] = max(offsets[number], committed.offset)
	}
	return left
}

// leaveTopic deletes a group's offsets and jobs in a topic, unless the group has advanced at the destination.
func (m *Mirror) leaveTopic(ctx context.Context, c *checkpoint, g *sourceGroup, topic string, seen map[uint32]int64,
	confirm confirmer) error {
	var keys []partitionKey
	m.mu.Lock()
	for key := range c.watermarks { // a topic with watermarks still existed after the offsets were read
		if key.topic == topic && m.runningPartition(key) != nil {
			keys = append(keys, key)
		}
	}
	m.mu.Unlock()
	if len(keys) == 0 {
		return nil
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	// The group may have returned since the checkpoint, or the topic may have been offline then.
	now := &sourceGroup{name: g.name, queue: g.queue}
	if m.source.readCommits(ctx, []*sourceGroup{now}, false, keys); now.err != nil {
		return now.err
	} else if len(now.commits) > 0 {
		return errSuperseded
	}
	stored, err := m.admin.GroupOffsetsIn(ctx, g.name, topic)
	if err != nil || slices.ContainsFunc(stored, func(o pulsemq.GroupOffset) bool {
		return o.Committed > max(seen[o.Partition], o.LogStartOffset)
	}) {
		return err
	}
	if _, err := confirm(topic); err != nil {
		return err
	}
	return m.admin.DeleteGroupOffsets(ctx, g.name, topic)
}
