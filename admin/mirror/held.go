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

// The destination gives no messages to the groups in a topic's setting mirror.held.groups. A new topic holds all of
// its groups from the start. A queue group stays held until the promotion. A consumer group is released once it has
// no consumers at the source and its offsets have been copied, so that it can move ahead of its topic.
// A consumer group that is already running at the destination isn't held, but is reported (in_use.go).
// Options.HoldGroups holds more groups, and releases none (held_all.go).

const keyHeld = proto.TopicConfigMirrorHeldGroups

// survey has the groups of both clusters.
type survey struct {
	source  map[string]*sourceGroup
	byTopic map[string][]*sourceGroup // the source's groups that have offsets in a topic
	here    map[string]pulsemq.GroupListing
	partial bool // some groups or offsets may be missing
	// partialHere is set if some of the destination's groups may be missing.
	partialHere bool
}

// newSurvey adds the destination's groups to those of the source.
func (m *Mirror) newSurvey(ctx context.Context, groups []*sourceGroup, partial bool) *survey {
	s := &survey{source: map[string]*sourceGroup{}, byTopic: map[string][]*sourceGroup{},
		here: map[string]pulsemq.GroupListing{}, partial: partial}
	for _, g := range groups {
		if core.GroupNameProblem(g.name) != "" {
			continue
		}
		s.source[g.name] = g
		for topic := range g.topics() {
			s.byTopic[topic] = append(s.byTopic[topic], g)
		}
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	for g, err := range m.admin.ListGroups(ctx) {
		if err != nil {
			s.partial, s.partialHere = true, true
			break
		}
		s.here[g.Group] = g
	}
	return s
}

// readSurvey reads the groups of both clusters. The rounds report it if that fails.
func (m *Mirror) readSurvey(ctx context.Context) *survey {
	request, cancel := m.request(ctx)
	defer cancel()
	groups, err := m.source.groups(request, m.options.Groups)
	m.source.readCommits(request, groups, false, nil)
	return m.newSurvey(ctx, groups, err != nil)
}

// hasMembers reports whether the source has listed a group as active.
func (g *sourceGroup) hasMembers() bool {
	return g.state != "" && g.state != "Empty" && g.state != "Dead"
}

// runsAtSource reports whether a group must get no messages at the destination.
func (g *sourceGroup) runsAtSource() bool { return g.queue || g.hasMembers() }

// heldAtFirst returns the setting for a new topic. A group that has consumers in both clusters is included even
// without offsets, because they may all be waiting for the topic's first message.
func (m *Mirror) heldAtFirst(topic string) string {
	s, held := m.survey(), map[string]bool{}
	for _, g := range s.byTopic[topic] {
		held[g.name] = true
	}
	for name, g := range s.source {
		if g.hasMembers() && (s.here[name].Members > 0 || s.partial) {
			held[name] = true
		}
	}
	doubtful := slices.DeleteFunc(m.doubtfulGroups(s), func(name string) bool { return held[name] })
	text, _ := core.FormatHeldGroups(m.withAllGroups(topic, s, append(s.ranked(held), doubtful...)))
	return text
}

// doubtfulGroups returns the groups that may be reading any topic at the source. Those are the ones whose offsets
// can't be read and, if a listing is incomplete, the ones that only the destination has listed.
func (m *Mirror) doubtfulGroups(s *survey) []string {
	doubtful := map[string]bool{}
	for name, g := range s.source {
		if g.err != nil {
			doubtful[name] = true
		}
	}
	for name := range s.here {
		if s.partial && s.source[name] == nil && m.options.Groups.Has(name) {
			doubtful[name] = true
		}
	}
	return s.ranked(doubtful)
}

// holdBeforeCopying adds the groups that the source holds to a mirror's. If this process isn't copying the topic yet,
// it also adds those that may be running at the source. It leaves out the others, which may have moved here.
func (m *Mirror) holdBeforeCopying(ctx context.Context, t *topic, d *pulsemq.TopicDescription) error {
	if err := cmp.Or(m.endRelease(ctx, t, d), m.delayCopying(ctx, t, d), m.storeHeldSelection(ctx, d, !m.isCopying(t))); err != nil {
		return err
	}
	t.stored.heldSelection = setting(d, keyHeldSelection).Value
	groups := m.selectedGroups(t.role.waiting)
	if !m.isCopying(t) {
		s := m.survey()
		for _, g := range s.byTopic[t.name] {
			groups = append(groups, g.name)
		}
		if len(t.stored.held) == 0 { // otherwise an outage at each restart could stop the destination's own groups
			groups = append(groups, m.doubtfulGroups(s)...)
		}
		groups = slices.DeleteFunc(groups, func(name string) bool {
			g := s.source[name]
			return g != nil && !g.runsAtSource() && !slices.Contains(t.role.waiting, name)
		})
		groups = m.withAllGroups(t.name, s, groups)
	}
	groups = slices.DeleteFunc(groups, func(name string) bool {
		return !slices.Contains(t.stored.held, name) && m.keepsRunning(m.survey(), name)
	})
	text := alsoHolding(d, groups)
	held := core.ParseHeldGroups(text)
	if slices.Equal(held, t.stored.held) {
		return nil
	}
	err := m.store(ctx, t.name, map[string]string{keyHeld: text})
	if err == nil {
		t.stored.held = held
	}
	return err
}

func (m *Mirror) selectedGroups(groups []string) []string {
	return slices.DeleteFunc(slices.Clone(groups), func(name string) bool { return !m.options.Groups.Has(name) })
}

// isCopying reports whether this process already mirrors a topic that is being checked.
func (m *Mirror) isCopying(t *topic) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.topics[t.name]
	return old != nil && old.id == t.id && old.state == StateMirroring
}

// prepareSurvey reads the groups before the check of a topic that is new or has failed. While a partition is offline,
// that can take as long as the check's own timeout.
func (m *Mirror) prepareSurvey(name string) {
	m.mu.Lock()
	t := m.topics[name]
	needed := t == nil || t.state == StateUnreadable || t.failure != nil
	m.mu.Unlock()
	if needed && m.mode == modeRun {
		m.survey()
	}
}

// ranked sorts groups by their need to be held, because the setting may have no room for all.
func (s *survey) ranked(groups map[string]bool) []string {
	rank := func(name string) int {
		switch g := s.source[name]; {
		case g != nil && g.queue:
			return 0
		case g != nil && g.hasMembers():
			return 1
		}
		return 2
	}
	return slices.SortedFunc(maps.Keys(groups), func(a, b string) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a, b)) })
}

// holdGroups updates the topics' held groups, and removes the consumers that had joined one before it was held.
// The topics must be older than the checkpoint, so that it has all of their offsets.
func (m *Mirror) holdGroups(ctx context.Context, c *checkpoint) error {
	s := m.newSurvey(ctx, c.groups, c.partial || m.namePartitions)
	topics := m.mirroringTopics()
	err := inParallel(parallelMax, topics, func(t *topic) error { return m.storeHeld(ctx, t, s) })
	joined := map[string]bool{}
	var watched []*topic
	for _, t := range topics {
		hasConsumers := false
		for _, group := range m.heldBy(t.name) {
			if g := s.here[group]; g.Members == 0 || g.Kind == pulsemq.GroupQueue {
				continue
			}
			if hasConsumers = true; !joined[group] {
				joined[group] = true
				if failure := m.replaceHeldOffsets(ctx, group, []string{t.name}, nil); !errors.Is(failure, pulsemq.ErrGroupNotEmpty) {
					err = cmp.Or(err, failure)
				}
			}
		}
		if hasConsumers {
			watched = append(watched, t)
		}
	}
	eachInParallel(parallelMax, watched, func(t *topic) { m.watchDemotion(ctx, t) })
	return cmp.Or(err, m.eachGroupInUse(ctx, s, topics, func(_, group string) error { return inUseError(group) }))
}

func (m *Mirror) mirroringTopics() []*topic {
	return slices.DeleteFunc(m.sortedTopics(), func(t *topic) bool { return !m.isMirroring(t) })
}

// storeHeld brings a topic's held groups up to date.
func (m *Mirror) storeHeld(ctx context.Context, t *topic, s *survey) error {
	if _, changed := m.groupsToHold(t.name, s, m.roleOf(t.name).waiting); !changed {
		return nil
	}
	if _, err := m.confirmMirror(ctx, t); err != nil { // another mirror may have added its own groups
		return err
	}
	// The source may hold other groups than at the topic's last check.
	source, err := within(ctx, m, func(ctx context.Context) (map[string]string, error) { return m.source.settings(ctx, t.name) })
	waiting := roleIn(source, t.sourceID, t.id).waiting
	if err != nil && !lasting(err) {
		waiting = m.heldBy(t.name)
	}
	if !slices.Equal(waiting, m.roleOf(t.name).waiting) {
		t.stale.Store(true)
	}
	text, changed := m.groupsToHold(t.name, s, waiting)
	if !changed {
		return nil
	}
	if err := m.store(ctx, t.name, map[string]string{keyHeld: text}); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	t.stored.held = core.ParseHeldGroups(text)
	return nil
}

// groupsToHold returns the setting that a topic should have, and whether it differs from the stored one. waiting
// lists the groups that the source holds.
func (m *Mirror) groupsToHold(topic string, s *survey, waiting []string) (text string, changed bool) {
	stored, held := m.heldBy(topic), map[string]bool{}
	for _, group := range m.selectedGroups(waiting) {
		held[group] = true
	}
	for _, group := range stored {
		if !m.mayRelease(topic, group, s) {
			held[group] = true
		}
	}
	for _, g := range s.byTopic[topic] {
		if g.runsAtSource() {
			held[g.name] = true
		}
	}
	maps.DeleteFunc(held, func(group string, _ bool) bool { return !slices.Contains(stored, group) && m.keepsRunning(s, group) })
	groups := s.ranked(held)
	if m.options.HoldGroups { // the stored order says which groups were needed last
		groups = m.withAllGroups(topic, s, slices.Concat(stored, groups))
	}
	text, count := core.FormatHeldGroups(groups)
	return text, !slices.Equal(slices.Sorted(slices.Values(groups[:count])), slices.Sorted(slices.Values(stored)))
}

// mayRelease reports whether a held group may start at the destination.
func (m *Mirror) mayRelease(topic, group string, s *survey) bool {
	g := s.source[group]
	switch {
	case m.options.HoldGroups || s.partial || !m.options.Groups.Has(group):
		return false
	case g == nil:
		here, exists := s.here[group]
		return !exists || here.Kind != pulsemq.GroupQueue
	case m.roleOf(topic).returning || m.roleOf(topic).demoted: // its consumers are only moving between the sites
		return false
	case g.runsAtSource() || g.err != nil || m.hasProvisional:
		return false
	}
	for key, committed := range g.commits {
		if copied, has := m.copied[group][key]; key.topic == topic && (!has || copied.offset < committed.offset) {
			return false
		}
	}
	return true
}

// heldBy returns the groups that a topic holds.
func (m *Mirror) heldBy(topic string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.topics[topic]; t != nil {
		return t.stored.held
	}
	return nil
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
