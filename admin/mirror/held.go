package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The destination gives no messages to a held group until the promotion. A mirror topic has the patterns of the selected
// groups in mirror.held.selection, so the broker also holds a group that no mirror has seen. mirror.held.groups adds
// groups by name: those that a demotion has stopped, and those of a second mirror with other patterns.

const (
	keyHeld          = proto.TopicConfigMirrorHeldGroups
	keyHeldSelection = proto.TopicConfigMirrorHeldSelection
)

// heldSelection returns the value that this mirror gives keyHeldSelection.
func (m *Mirror) heldSelection() string {
	return core.FormatHeldSelection(m.options.Groups.patterns, m.options.Groups.excluded)
}

// holdSelected gives a topic this mirror's patterns, removes the groups that it excludes, and updates the description.
func (m *Mirror) holdSelected(ctx context.Context, d *pulsemq.TopicDescription) error {
	names, _ := core.FormatHeldGroups(slices.DeleteFunc(heldIn(d), m.options.Groups.excludes))
	changed := map[string]string{keyHeldSelection: m.heldSelection(), keyHeld: names}
	maps.DeleteFunc(changed, func(key, value string) bool { return setting(d, key).Value == value })
	if len(changed) == 0 {
		return nil
	}
	return m.alterAndDescribe(ctx, d, pulsemq.TopicChange{Set: changed})
}

// holdBeforeCopying makes a mirror topic hold the selected groups. It replaces other patterns only if this process is
// starting on the topic, so that two mirrors don't keep overwriting each other's.
func (m *Mirror) holdBeforeCopying(ctx context.Context, t *topic, d *pulsemq.TopicDescription) error {
	err := m.endRelease(ctx, t, d)
	if err == nil && (m.copying(t) == nil || t.stored.heldSelection == "") {
		err = m.holdSelected(ctx, d)
	}
	if err != nil {
		return err
	}
	t.stored.held, t.stored.heldSelection = heldIn(d), setting(d, keyHeldSelection).Value
	return m.delayCopying(ctx, t, d)
}

// copying returns the last check of a topic that is being checked again, or nil if this process doesn't mirror it yet.
func (m *Mirror) copying(t *topic) *checked {
	m.mu.Lock()
	defer m.mu.Unlock()
	if old := m.topics[t.name]; old != nil && old.id == t.id && old.state == StateMirroring {
		return new(old.checked)
	}
	return nil
}

// holdGroups makes sure that none of the source's groups, and no held group, reads at the destination.
func (m *Mirror) holdGroups(ctx context.Context, groups []*sourceGroup) error {
	s, topics := m.newSurvey(ctx, groups), m.mirroringTopics()
	return cmp.Or(
		inParallel(parallelMax, topics, func(t *topic) error { return m.holdByName(ctx, t, s.byTopic[t.name]) }),
		inParallel(parallelMax, s.activeHere(), func(group string) error { return m.removeReaders(ctx, group) }),
		m.eachGroupInUse(ctx, s, topics, func(_, group string) error { return inUseError(group) }))
}

func (m *Mirror) mirroringTopics() []*topic {
	return slices.DeleteFunc(m.sortedTopics(), func(t *topic) bool { return !m.isMirroring(t) })
}

// holdByName adds those of a topic's groups that another mirror's patterns leave out.
func (m *Mirror) holdByName(ctx context.Context, t *topic, groups []*sourceGroup) error {
	var missing []string
	for _, g := range groups {
		if !m.holds(t.name, g.name) {
			missing = append(missing, g.name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	d, err := m.admin.DescribeTopic(ctx, t.name)
	t.stale.Store(true)
	if held := alsoHolding(&d, missing); err == nil && stateOf(&d) == StateMirroring && held != setting(&d, keyHeld).Value {
		return m.store(ctx, t.name, map[string]string{keyHeld: held})
	}
	return err
}

// removeReaders removes a consumer group's members if they have partitions of a topic that holds the group. They got
// those before the hold, or during a promotion.
func (m *Mirror) removeReaders(ctx context.Context, group string) error {
	reading, err := within(ctx, m, func(ctx context.Context) ([]string, error) { return m.assignedTopics(ctx, group) })
	var holding []string
	for _, t := range m.mirroringTopics() {
		if slices.Contains(reading, t.name) && m.holds(t.name, group) {
			holding = append(holding, t.name)
			m.watchDemotion(ctx, t)
		}
	}
	if len(holding) > 0 {
		if err = m.replaceHeldOffsets(ctx, group, holding, nil); err == nil {
			m.options.Log.Warn("stopped a group that was reading here; to let it run before the promotion, add --exclude-group",
				"group", group, "topics", holding)
		}
	}
	if errors.Is(err, pulsemq.ErrGroupNotEmpty) || errors.Is(err, pulsemq.ErrUnknownGroup) {
		return nil
	}
	return err
}

// holds reports whether a topic holds a group, by name or by pattern.
func (m *Mirror) holds(topic, group string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.topics[topic]
	if t == nil {
		return false
	}
	byPattern := core.MirrorState{HeldSelection: t.stored.heldSelection}
	return slices.Contains(t.stored.held, group) || t.state == StateMirroring && byPattern.Holds(group)
}

// isIdle reports whether a group does no work in a topic at the destination, and the mirror may remove its members.
// That is so if it has none, or if they only wait for a promotion.
func (m *Mirror) isIdle(d *pulsemq.GroupDescription, topic string) bool {
	mayRead := func(topic string) bool { return !m.holds(topic, d.Group) }
	for _, member := range d.Members {
		if slices.ContainsFunc(member.Partitions, func(p pulsemq.GroupPlace) bool { return mayRead(p.Topic) }) {
			return false
		}
	}
	return len(d.Members) == 0 || !mayRead(topic)
}

// replaceOffsets writes a group's offsets, unless the group is in use at the destination.
func (m *Mirror) replaceOffsets(ctx context.Context, group string, offsets []pulsemq.GroupOffset) error {
	err := m.admin.ReplaceGroupOffsets(ctx, group, offsets)
	if !errors.Is(err, pulsemq.ErrGroupNotEmpty) {
		return err
	}
	topics := map[string]bool{}
	for _, o := range offsets {
		topics[o.Topic] = true
	}
	return m.replaceHeldOffsets(ctx, group, slices.Sorted(maps.Keys(topics)), offsets)
}

// replaceHeldOffsets removes a group's members, which rejoin by themselves, and writes its offsets. It fails with
// ErrGroupNotEmpty unless the topics hold the group. It describes them again, because a promotion ends a hold.
func (m *Mirror) replaceHeldOffsets(ctx context.Context, group string, topics []string, offsets []pulsemq.GroupOffset) error {
	ctx, cancel := m.request(ctx)
	defer cancel()
	d, err := m.admin.DescribeGroup(ctx, group)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if !m.isIdle(&d, topic) {
			return pulsemq.ErrGroupNotEmpty
		}
		if now, err := m.admin.DescribeTopic(ctx, topic); err != nil {
			return err
		} else if !holdsNow(&now, group) {
			return pulsemq.ErrGroupNotEmpty
		}
	}
	if released, err := m.isReleased(ctx, group); released || err != nil {
		return cmp.Or(err, error(pulsemq.ErrGroupNotEmpty))
	}
	return m.admin.ForceGroupOffsets(ctx, group, offsets)
}

// heldIn returns the groups that a described topic holds.
func heldIn(d *pulsemq.TopicDescription) []string {
	if stateOf(d) != StateMirroring {
		return nil
	}
	return core.ParseHeldGroups(setting(d, keyHeld).Value)
}

// holdsNow reports whether a described topic gives a group no messages.
func holdsNow(d *pulsemq.TopicDescription, group string) bool {
	state := core.MirrorState{HeldGroups: setting(d, keyHeld).Value, HeldSelection: setting(d, keyHeldSelection).Value,
		ReleasedGroups: setting(d, keyReleased).Value}
	return stateOf(d) == StateMirroring && state.Holds(group)
}

// isReleased reports whether a promotion has let a group start in any topic (start.go).
func (m *Mirror) isReleased(ctx context.Context, group string) (bool, error) {
	var released atomic.Bool
	err := inParallel(parallelMax, m.mirroringTopics(), func(t *topic) error {
		if released.Load() {
			return nil
		}
		d, err := m.admin.DescribeTopic(ctx, t.name)
		if errors.Is(err, pulsemq.ErrUnknownTopic) {
			return nil
		}
		if slices.Contains(core.ParseHeldGroups(setting(&d, keyReleased).Value), group) {
			released.Store(true)
		}
		return err
	})
	return released.Load(), err
}
