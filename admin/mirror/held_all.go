package mirror

import (
	"cmp"
	"context"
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
// The topic also has the selection's patterns, so the broker holds a group that no mirror has seen.

const keyHeldSelection = proto.TopicConfigMirrorHeldSelection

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
	return m.alterAndDescribe(ctx, d, change)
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
