package group

import (
	"maps"
	"regexp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// topicScanInterval is the minimum time between topic scans for patterns, unless a member joins.
const topicScanInterval = 1e9

// Refresh picks up created and deleted topics and added partitions. It returns how many topics it
// checked against subscription patterns.
//
// It ignores a catalog that is older than the last one used, which would revoke topics that members
// are still reading. That can happen because each command carries the catalog of the reactor
// (network thread) that received it, and reactors learn of changes at different times.
func (g *Group) Refresh(catalog Catalog, now int64) (scanned int) {
	switch {
	case len(g.Members) == 0 || catalog.Epoch() < g.catalogEpoch:
		return 0
	case !g.unresolved && (catalog.Epoch() == g.catalogEpoch && !g.hasMoreRoom() ||
		g.catalogEpoch != 0 && now-g.catalogAt < topicScanInterval):
		return 0
	}
	g.scanned = 0
	if g.resolveTopics(catalog, now) {
		g.reassign(now)
	}
	return g.scanned
}

// hasMoreRoom reports whether topics that were left out may fit now, as when a memory shortage has ended.
func (g *Group) hasMoreRoom() bool { return g.LeftOut > 0 && g.SizeMax-g.membersSize() > g.catalogRoom }

// resolveTopics resolves the members' subscriptions, and reports whether the topics changed.
func (g *Group) resolveTopics(catalog Catalog, now int64) bool {
	g.catalogEpoch, g.catalogAt, g.unresolved = catalog.Epoch(), now, false
	g.catalogRoom, g.unusedTopics = g.SizeMax-g.membersSize(), false
	found := make(map[string]*core.Topic, len(g.Topics))
	for i := range g.listedNames().each {
		name := g.names.list[i]
		if t := catalog.TopicByName(name); t != nil && !core.TopicReserved(name) {
			found[name] = t
		}
	}
	patterns := make(map[string]*regexp.Regexp)
	for _, s := range g.subscriptions {
		if s.compiled != nil {
			patterns[s.pattern] = s.compiled
		}
	}
	g.addPatterns(found, catalog, patterns)
	if g.Kind == Stream { // see held.go
		maps.DeleteFunc(found, func(_ string, t *core.Topic) bool { return t.Config.HoldsGroup(g.Name) })
	}
	names := slices.Sorted(maps.Keys(found))
	old := make(map[core.TopicID]*Topic, len(g.Topics))
	for _, t := range g.Topics {
		old[t.ID] = t
	}
	changed := false
	topics, left, room := make([]*Topic, 0, len(names)), core.GroupPartitionsMax, g.catalogRoom
	total := 0                   // partitions that the group assigns
	for _, name := range names { // topics already assigned have priority over new ones
		if mine := old[found[name].ID]; mine != nil {
			left -= len(mine.Partitions)
			room -= g.topicSize(name, mine.listed, len(mine.Partitions))
			total += len(mine.Partitions)
		}
	}
	room -= g.assignmentsSize(len(g.Members), total)
	g.LeftOut = 0
	for _, name := range names {
		t := found[name]
		mine, listed := old[t.ID], findName(&g.names, name, len(topics))
		more, grown := len(t.Partitions), g.topicSize(name, listed, len(t.Partitions))
		if mine != nil {
			more, grown = more-len(mine.Partitions), grown-g.topicSize(name, listed, len(mine.Partitions))
		}
		grown += g.assignmentsSize(len(g.Members), total+max(0, more)) -
			g.assignmentsSize(len(g.Members), total)
		fits := more <= 0 || more <= left && grown <= room
		switch {
		case fits:
			left, room, total = left-max(0, more), room-max(0, grown), total+max(0, more)
		case mine == nil: // unassigned; visible in LeftOut and DESCRIBE_GROUP
			g.LeftOut++
			continue
		default:
			g.LeftOut++
		}
		if mine == nil {
			mine, changed = &Topic{ID: t.ID, Name: name, listed: listed}, true
			g.useTopics(mail.OnlyTopic(name))
		}
		delete(old, t.ID)
		if fits && more > 0 {
			mine.Partitions, changed = append(mine.Partitions, make([]Partition, more)...), true
		}
		topics = append(topics, mine)
	}
	if len(old) > 0 { // notify members that had partitions of a removed topic
		changed, g.unusedNames = true, true
		lost := make(map[*Member]bool)
		for _, t := range old {
			for i := range t.Partitions {
				if m := t.Partitions[i].Holder; m != nil {
					lost[m] = true
				}
				for _, m := range t.Partitions[i].Workers {
					lost[m] = true
				}
			}
		}
		version := g.nextEpoch()
		for m := range lost {
			m.Version = version
		}
	}
	g.Topics = topics
	if changed {
		g.Dirty, g.topicsByID = true, nil
		for _, s := range g.subscriptions {
			s.topics = nil
		}
	}
	return changed
}
