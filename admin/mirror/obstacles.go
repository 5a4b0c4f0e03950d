package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pulsemq/pulsemq/admin/words"
	"github.com/pulsemq/pulsemq/core"
)

// Reason is a kind of Obstacle.
type Reason string

const (
	ReasonWrites      Reason = "writes"
	ReasonTransaction Reason = "open_transaction"
	ReasonLag         Reason = "lag"
	ReasonGroup       Reason = "active_group"
	ReasonQuiet       Reason = "quiet_period"
	ReasonError       Reason = "error"
)

// Obstacle is something that a promotion waits for.
type Obstacle struct {
	Reason Reason `json:"reason"`
	Name   string `json:"name,omitempty"` // of the topic or group
	Text   string `json:"text"`
}

// findObstacles reads a checkpoint, and returns the reasons why it is not the source's final state or
// has not been copied yet. Only a final checkpoint has the states of the queues.
func (m *Mirror) findObstacles(ctx context.Context, o PromoteOptions, watch *quietWatch, final bool) (*checkpoint,
	[]Obstacle, error) {
	// The groups' states are read before their offsets, so the last member's commit is included.
	m.namePartitions = false // the final offsets must include those of new partitions
	groups, err := m.readGroups(ctx, true)
	if err != nil {
		return nil, nil, err
	}
	if err := m.updateTopics(ctx, m.planning && watch.marks != nil); err != nil {
		return nil, nil, err
	}
	c := &checkpoint{groups: groups}
	if final {
		m.standby.checked = false
		if err := m.readStates(ctx, c); err != nil {
			return nil, nil, err
		}
	}
	if c.watermarks, err = m.readWatermarks(ctx); err != nil {
		return nil, nil, err
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	stable, err := m.source.offsets(ctx, stableOffset, slices.Collect(maps.Keys(c.watermarks))...)
	if err != nil {
		return nil, nil, err
	}
	var obstacles []Obstacle
	committing := watch.committing(c.commits(), time.Now())
	busy, watched := watch.busy(c.watermarks, time.Now())
	for _, topic := range busy {
		obstacles = append(obstacles, Obstacle{ReasonWrites, topic,
			fmt.Sprintf("topic %s is still receiving messages at the source; stop its producers", core.Quote(topic))})
	}
	for _, t := range m.sortedTopics() {
		if obstacle, found := m.topicObstacle(t, c, stable); found && !slices.Contains(busy, t.name) {
			obstacles = append(obstacles, obstacle)
		}
	}
	slices.SortFunc(groups, func(a, b *sourceGroup) int { return cmp.Compare(a.name, b.name) })
	for _, g := range groups {
		if obstacle, found := m.groupObstacle(ctx, g, c, o); found {
			obstacles = append(obstacles, obstacle)
		} else if committing[g.name] && !o.IgnoreActiveGroups {
			obstacles = append(obstacles, Obstacle{ReasonGroup, g.name, fmt.Sprintf(
				"group %s is still committing offsets at the source; stop its consumers, or use --ignore-active-groups", core.Quote(g.name))})
		}
	}
	if !watched && len(obstacles) == 0 {
		obstacles = append(obstacles, Obstacle{Reason: ReasonQuiet,
			Text: fmt.Sprintf("the source must receive no messages for %v (--quiet-period)", o.Quiet)})
	}
	return c, obstacles, nil
}

// commits returns each group's offsets in the partitions of a checkpoint.
func (c *checkpoint) commits() map[string]map[partitionKey]int64 {
	all := map[string]map[partitionKey]int64{}
	for _, g := range c.groups {
		if g.err != nil {
			continue
		}
		all[g.name] = map[partitionKey]int64{}
		for key, committed := range g.commits {
			if _, mirrored := c.watermarks[key]; mirrored {
				all[g.name][key] = committed.offset
			}
		}
	}
	return all
}

// topicObstacle waits for the high watermark, not the stable offset, because an open transaction may
// still commit.
func (m *Mirror) topicObstacle(t *topic, c *checkpoint, stable map[partitionKey]int64) (Obstacle, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name, lag, waiting := core.Quote(t.name), int64(0), false
	if err := cmp.Or(t.skipped, t.gap); err != nil {
		return Obstacle{ReasonError, t.name, fmt.Sprintf("topic %s: %s", name, errorText(err))}, true
	}
	for _, p := range t.partitions {
		mark := c.watermarks[p.key]
		switch {
		case p.stopped:
		case stable[p.key] < mark:
			return Obstacle{ReasonTransaction, t.name, fmt.Sprintf(
				"topic %s partition %d has an open transaction at the source, from offset %d; let it commit or time out",
				name, p.key.number, stable[p.key])}, true
		case p.err != nil:
			return Obstacle{ReasonError, t.name,
				fmt.Sprintf("topic %s partition %d: %s", name, p.key.number, errorText(p.err))}, true
		case p.next != mark || m.mode == modePromote && (!p.positioned || p.tail != nil):
			lag, waiting = lag+max(0, mark-p.next), true
		}
	}
	if lag == 0 {
		return Obstacle{ReasonLag, t.name, fmt.Sprintf("topic %s is being compared with the source", name)}, waiting
	}
	return Obstacle{ReasonLag, t.name,
		fmt.Sprintf("topic %s is %s behind the source", name, words.Counted(lag, "offset"))}, true
}

func (m *Mirror) groupObstacle(ctx context.Context, g *sourceGroup, c *checkpoint, o PromoteOptions) (Obstacle, bool) {
	name, active, err := core.Quote(g.name), false, g.err
	if err == nil && !o.IgnoreActiveGroups && len(m.mirroredCommits(g, c)) > 0 {
		active, err = m.isRunning(ctx, g, c)
	}
	switch {
	case errors.Is(err, kerr.UnstableOffsetCommit):
		return Obstacle{ReasonTransaction, g.name,
			fmt.Sprintf("group %s has offsets in an open transaction at the source; let it commit or time out", name)}, true
	case err != nil:
		return Obstacle{ReasonError, g.name, fmt.Sprintf("cannot read group %s at the source: %v", name, err)}, true
	}
	return Obstacle{ReasonGroup, g.name,
		fmt.Sprintf("group %s still has consumers at the source; stop them, or use --ignore-active-groups", name)}, active
}
