package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// With Options.HoldGroups, every topic holds every selected group that the source lists or that has members at the
// destination, because a new group's topics are unknown until it commits. No group is released. A held consumer can't
// join, so the destination doesn't show whether it is still waiting. A name is dropped only to make room for another.
//
// From feature level 14, the topic also has the selection's patterns, so the broker holds a group that no mirror has seen.

const keyHeldSelection = proto.TopicConfigMirrorHeldSelection

var errCannotHold = fmt.Errorf("--hold-groups needs feature level %d at the destination; upgrade it, and run pulsectl upgrade finalize",
	core.LevelProgress)

// checkHoldGroups fails if Options.HoldGroups is set, but the destination can't hold groups. Reading the feature
// level needs the operate permission. Without it, Run fails once the destination has rejected a setting of that level.
func (m *Mirror) checkHoldGroups(ctx context.Context) error {
	if !m.options.HoldGroups {
		return nil
	}
	cluster, err := within(ctx, m, m.admin.DescribeCluster)
	switch {
	case errors.Is(err, pulsemq.ErrNotAllowed):
	case err != nil:
		return fmt.Errorf("cannot read the destination's feature level for --hold-groups: %w", err)
	case core.Level(cluster.Level) < core.LevelProgress:
		return errCannotHold
	}
	return nil
}

// heldSelection returns the value that this mirror gives keyHeldSelection.
func (m *Mirror) heldSelection() string {
	if !m.options.HoldGroups {
		return ""
	}
	return core.FormatHeldSelection(m.options.Groups.patterns, m.options.Groups.excluded)
}

// storeHeldSelection sets or removes a topic's patterns, and updates its description. It replaces other patterns only
// if this mirror is starting on the topic, so that two mirrors don't keep overwriting each other's.
func (m *Mirror) storeHeldSelection(ctx context.Context, d *pulsemq.TopicDescription, starting bool) error {
	stored, wanted := setting(d, keyHeldSelection).Value, m.heldSelection()
	if stored == wanted || stored != "" && !starting {
		return nil
	}
	change := pulsemq.TopicChange{Set: map[string]string{keyHeldSelection: wanted}}
	if wanted == "" {
		change = pulsemq.TopicChange{Unset: []string{keyHeldSelection}}
	}
	err := m.alterAndDescribe(ctx, d, change)
	if errors.Is(err, pulsemq.ErrInvalidConfig) {
		m.warnOfPatterns.Do(func() {
			m.options.Log.Warn("the destination can't hold a group before the mirror has seen it, so start new groups at the source first", "error", err)
		})
		return nil
	}
	return err
}

// holdNewGroups updates the held groups in a round that reads no checkpoint.
func (m *Mirror) holdNewGroups(ctx context.Context) error {
	groups, err := m.readGroups(ctx, false)
	return cmp.Or(m.holdGroups(ctx, &checkpoint{groups: groups, partial: err != nil}), err)
}

// withAllGroups adds the groups of Options.HoldGroups to a topic's, if that option is set. It sorts them by their need
// to be held, because the setting may have no room for all. Among equals, the given groups keep their order and come
// first, so that a full setting rarely changes.
func (m *Mirror) withAllGroups(topic string, s *survey, groups []string) []string {
	if !m.options.HoldGroups {
		return groups
	}
	const (
		runningInTopic = iota
		runningAnywhere
		idleInTopic
		idleAnywhere
		unlisted
	)
	ranks := map[string]int{}
	for name, g := range s.source {
		if ranks[name] = idleAnywhere; g.hasMembers() {
			ranks[name] = runningAnywhere
		}
	}
	for name, g := range s.here {
		if g.Members > 0 && m.options.Groups.Has(name) {
			ranks[name] = runningAnywhere
		}
	}
	for _, g := range s.byTopic[topic] {
		if ranks[g.name] = min(ranks[g.name], idleInTopic); g.runsAtSource() {
			ranks[g.name] = runningInTopic
		}
	}
	var byRank [unlisted + 1][]string
	added := map[string]bool{}
	for _, name := range slices.Concat(groups, slices.Sorted(maps.Keys(ranks))) {
		rank, listed := ranks[name]
		if !listed {
			rank = unlisted
		}
		if !added[name] {
			added[name], byRank[rank] = true, append(byRank[rank], name)
		}
	}
	return slices.Concat(byRank[:]...)
}
