package group

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A group's offsets can be in any partition, so deleting or listing them involves every shard. In a
// cluster, a group remembers the topics that it has used, so that an outage of other topics doesn't
// block that (ADR 17).

// useTopics records that the group may have state in more topics.
func (g *Group) useTopics(topics mail.TopicFilter) {
	g.surveyedTopics = g.surveyedTopics.Union(topics)
	if all := g.usedTopics.Union(topics); all != g.usedTopics {
		g.usedTopics, g.Dirty = all, true
	}
}

// useTopicsOf records the topics of the offsets that a request writes.
func (g *Group) useTopicsOf(offsets []mail.GroupOffset) {
	for i := 0; i < len(offsets) && !(g.usedTopics.HasAll() && g.surveyedTopics.HasAll()); i++ {
		if i == 0 || offsets[i].Topic != offsets[i-1].Topic {
			g.useTopics(mail.OnlyTopic(offsets[i].Topic.Name))
		}
	}
}

// adoptSurveyedTopics replaces "any topic" with the topics that a survey has found, and those that the group may be
// about to write to.
func (e *groupState) adoptSurveyedTopics() {
	c, topics := e.coordinator, e.surveyedTopics
	e.surveyedTopics = mail.TopicFilter{}
	if !c.shard().TracksGroupTopics() || !e.usedTopics.HasAll() || e.deletion != nil || e.Size()+len(topics) > c.recordRoom(e) {
		return
	}
	for _, t := range e.Topics {
		topics = topics.Union(mail.OnlyTopic(t.Name))
	}
	if e.index.hasDeferred() { // no partition has reported that offset
		for _, n := range e.index.entries { // the order doesn't matter
			o, exists := n.lookUp(c.shard().Ports.View())
			if !exists {
				return
			}
			topics = topics.Union(mail.OnlyTopic(o.Topic.Name))
		}
	}
	e.usedTopics, e.Dirty = topics, true
	c.Changed(e)
}

// possibleTopics returns the topics in which the group may have an offset. Between a loss of history and the end of
// the survey, a group that looks new may have older offsets in any topic.
func (e *groupState) possibleTopics() mail.TopicFilter {
	if e.coordinator.mayLackGroups() {
		return mail.TopicFilter{}
	}
	return e.usedTopics
}

// neverUsed reports whether the group is known to have no state in a topic. Below the level of offset indexes,
// a crash can lose the record of a topic.
func (e *groupState) neverUsed(t *core.Topic) bool {
	return e.coordinator.shard().IndexesOffsets() && !e.possibleTopics().MayHave(t.Name)
}

// checkedTopicsMax limits the topics that one DESCRIBE_GROUP checks.
const checkedTopicsMax = 1000

// neverUsedOf returns those of some topics that the group has never used.
func (e *groupState) neverUsedOf(ids [][16]byte, view core.View) (unused [][16]byte) {
	for _, id := range ids[:min(len(ids), checkedTopicsMax)] {
		if t := view.TopicByID(id); t != nil && e.neverUsed(t) {
			unused = append(unused, id)
		}
	}
	return unused
}

// shardsToAsk lists the shards that may have a group's offsets. It omits a node only if that node is
// down and leads none of the group's topics.
func (m *Shard) shardsToAsk(view core.View, used mail.TopicFilter) []mail.Address {
	shards := m.Addresses(view)
	down := func(to mail.Address) bool { return m.Ports.Members.Unreachable(to.Node) }
	if m.Options.Cluster == nil || !slices.ContainsFunc(shards, down) {
		return shards
	}
	needed := map[core.NodeID]bool{m.Options.Rules.Node: true}
	view.TopicsAfter("", func(t *core.Topic) bool {
		if !core.IsCoordinatorTopic(t.Name) && used.MayHave(t.Name) {
			for i := range t.Partitions {
				needed[t.Partitions[i].Leader] = true
			}
		}
		return true
	})
	return slices.DeleteFunc(shards, func(to mail.Address) bool { return !needed[to.Node] && down(to) })
}
