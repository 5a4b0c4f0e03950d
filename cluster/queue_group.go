package cluster

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// QueueAlter changes the settings of a queue group, which need not exist.
type QueueAlter struct {
	Group string
	Set   []Setting // in ascending order of keys; an unset key is listed with its default value
}

func (*QueueAlter) kind() uint8 { return kindQueueAlter }

func (c *QueueAlter) append(b []byte) []byte {
	return appendSettings(appendText(b, c.Group), c.Set)
}

func (c *QueueAlter) decode(r *reader) { c.Group, c.Set = r.text(), r.settings() }

// level is the lowest feature level at which every node can read the settings.
func (c *QueueAlter) level() core.Level {
	given := putSettings(map[string]string{}, c.Set)
	g, _ := core.ParseQueueGroup(c.Group, given) // applying the command reports the errors
	level := g.Config.Level()
	for _, key := range core.QueueGroupKeys() {
		if _, named := given[key.Name]; named {
			level = max(level, key.Level())
		}
	}
	return level
}

// PlanQueue is like PlanAlter, but for the settings of a queue group.
func (m *Metadata) PlanQueue(r *proto.AlterQueueRequest) (*QueueAlter, *proto.Error) {
	if problem := core.GroupNameProblem(r.Group); problem != "" {
		return nil, proto.CodeInvalidName.Errorf("%s", problem)
	}
	settings := slices.DeleteFunc(slices.Clone(r.Set), func(s proto.TopicConfig) bool { return s == byMirror })
	set, errs := parseSettings("queue group", core.QueueGroupKeyNames(), settings, r.Unset)
	given, more := core.ParseQueueGroup(r.Group, set)
	if errs = append(errs, more...); len(errs) > 0 {
		return nil, queueConfigError(r.Group, errs)
	}
	for _, key := range core.QueueGroupKeys() {
		if _, named := set[key.Name]; named || slices.Contains(r.Unset, key.Name) {
			set[key.Name] = key.Value(given.Config)
		}
	}
	c := &QueueAlter{Group: r.Group, Set: settingsOf(set)}
	after := m.Clone()
	if _, err := after.Apply(c); err != nil {
		return nil, err
	}
	if err := m.checkRouteMayEnd(core.AnyTopic, m.ownDeadLetterTopic(r.Group), after.ownDeadLetterTopic(r.Group)); err != nil {
		return nil, err
	}
	if target := given.Config.Retry.OwnDeadLetterTopic(); target != "" && target != m.ownDeadLetterTopic(r.Group) {
		if errs := m.targetErrors(target, slices.Contains(r.Set, byMirror)); errs != nil {
			return nil, queueConfigError(r.Group, errs)
		}
	}
	return c, nil
}

// byMirror marks a request that copies a group's settings from another cluster. Only then may the
// group's dead-letter topic be a mirror. The mark is not stored.
var byMirror = proto.TopicConfig{Key: proto.TopicConfigMirror, Value: "true"}

// ownDeadLetterTopic returns the topic that a group's dead.letter.topic names, or "".
func (m *Metadata) ownDeadLetterTopic(group string) string {
	if g, known := m.queueGroups.get(group); known {
		return g.Config.Retry.OwnDeadLetterTopic()
	}
	return ""
}

func queueConfigError(group string, errs core.ConfigErrors) *proto.Error {
	return proto.CodeInvalidConfig.Errorf("group %s: %s", core.Quote(group), errs.Error())
}

// queueAlter applies a command. The change is nil for a snapshot's settings, whose dead-letter topic was
// checked and tiered when it was set.
func (m *Metadata) queueAlter(c *QueueAlter, change *Change) *proto.Error {
	given := map[string]string{}
	before, known := m.queueGroups.get(c.Group)
	if known {
		maps.Copy(given, before.Overrides)
	}
	if slices.ContainsFunc(c.Set, func(s Setting) bool { return s.Key == "filter" && s.Value != given[s.Key] }) {
		delete(given, "filter.backlog") // it was meant for the previous change
	}
	putSettings(given, c.Set)
	after, errs := core.ParseQueueGroup(c.Group, given)
	oldTarget, target := m.ownDeadLetterTopic(c.Group), after.Config.Retry.OwnDeadLetterTopic()
	newTarget := change != nil && target != "" && target != oldTarget
	if newTarget {
		errs = append(errs, m.targetErrors(target, true)...)
	}
	switch {
	case len(errs) > 0:
		return queueConfigError(c.Group, errs)
	case len(after.Overrides) == 0:
		m.queueGroups = m.queueGroups.without(c.Group)
	default:
		if change != nil {
			if err := m.queueGroupFits(before, after); err != nil {
				return err
			}
		}
		m.queueGroups = m.queueGroups.with(c.Group, after)
	}
	m.recordFormerSources(core.AnyTopic, oldTarget, target)
	m.deadLetterMoved(oldTarget, target)
	m.countGroupTarget(oldTarget, -1)
	m.countGroupTarget(target, 1)
	if newTarget {
		m.tierGroupDeadLetterTopic(target, change)
	}
	return nil
}

// pausedGroupsMax is the extra room for groups whose only setting is a pause. The names of all groups with
// settings must fit in one response.
const pausedGroupsMax = 2_000

// queueGroupFits checks the limits on groups with settings. A pause has extra room, so that the settings of
// deleted groups can't prevent it. before is nil if the group has no settings yet.
func (m *Metadata) queueGroupFits(before, after *core.QueueGroup) *proto.Error {
	onlyPaused := func(g *core.QueueGroup) bool {
		return m.featureLevel >= core.LevelRecovery && g.Config.Paused && len(g.Overrides) == 1
	}
	if m.queueGroups.size < core.QueueGroupsConfiguredMax || before != nil && (!onlyPaused(before) || onlyPaused(after)) {
		return nil
	}
	configured := 0
	for _, g := range m.queueGroups.all {
		if !onlyPaused(g) {
			configured++
		}
	}
	switch {
	case !onlyPaused(after) && configured >= core.QueueGroupsConfiguredMax:
		return withLimit(core.QueueGroupsConfiguredMax, proto.CodeGroupFull.Errorf("the limit of %d queue groups with their own settings has been reached: unset the settings of unused groups",
			configured))
	case before == nil && m.queueGroups.size >= core.QueueGroupsConfiguredMax+pausedGroupsMax:
		return withLimit(uint64(m.queueGroups.size), proto.CodeGroupFull.Errorf("the limit of %d queue groups that are paused or have their own settings has been reached: resume unused groups, including deleted ones",
			m.queueGroups.size))
	}
	return nil
}

// appendQueueGroups appends the queue group settings to a snapshot.
func (m *Metadata) appendQueueGroups(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(m.queueGroups.size))
	for name, g := range m.queueGroups.all {
		b = (&QueueAlter{name, settingsOf(g.Overrides)}).append(b)
	}
	return b
}

func (m *Metadata) restoreQueueGroups(r *reader) error {
	for range r.count(4 + 4) {
		var c QueueAlter
		c.decode(r)
		if err := m.queueAlter(&c, nil); err != nil {
			return err
		}
	}
	return nil
}

func (v *view) QueueGroup(name string) *core.QueueGroup { return v.state.queueGroups.value(name) }

func (v *view) QueueGroups(each func(*core.QueueGroup) bool) {
	v.state.queueGroups.all(func(_ string, g *core.QueueGroup) bool { return each(g) })
}
