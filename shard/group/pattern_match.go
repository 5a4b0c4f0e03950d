package group

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// deadLetterMatching says whether a group's patterns match dead-letter topics, as they did in release 0.3.
// See ADR 30.
type deadLetterMatching struct {
	configured bool // by topics.patterns-match-dead-letters
	undecided  bool // the group's topics come from a record that release 0.3 may have written
	inherited  bool // the consumer group was reading one in that record
	mayStore   bool // the feature level allows flagDeadLetters
}

// configurePatterns applies the broker's options and feature level.
func (g *Group) configurePatterns(o *port.Options, mayStore bool) {
	d := &g.deadLetters
	d.configured, d.undecided = o.PatternsMatchDead, d.undecided && o.StartLevel < core.LevelJobs
	g.Dirty = g.Dirty || d.inherited && mayStore && !d.mayStore
	d.mayStore = d.mayStore || mayStore
}

// addPatterns adds the topics that the patterns subscribe to.
func (g *Group) addPatterns(found map[string]*core.Topic, catalog Catalog, patterns map[string]*regexp.Regexp) {
	d, skipped := &g.deadLetters, make(map[string]*core.Topic)
	for text, pattern := range patterns { // the result does not depend on their order
		g.addMatches(found, skipped, catalog, pattern, g.readableBy(text))
	}
	if d.undecided && !d.configured {
		d.inherited = slices.ContainsFunc(g.Topics, func(t *Topic) bool { return skipped[t.Name] != nil && found[t.Name] == nil })
		g.Dirty = g.Dirty || d.inherited
	}
	if d.undecided = false; d.configured || d.inherited {
		maps.Copy(found, skipped)
	}
}

// addMatches adds a pattern's matches to found, and their own dead-letter topics to skipped. A group
// that reads those would process other groups' failed jobs as new ones.
//
// Any topic may be the source of a queue group's dead-letter topic. Those are therefore skipped too,
// unless the pattern matches nothing but dead-letter topics. The group's own is added to neither.
func (g *Group) addMatches(found, skipped map[string]*core.Topic, catalog Catalog, pattern *regexp.Regexp,
	readable func(topic string) bool) {
	var matches []*core.Topic
	deadLetterTopics, ofAnyTopic := make(map[string]bool), make(map[string]bool)
	catalog.TopicsAfter("", func(t *core.Topic) bool {
		g.scanned++
		if name := t.Config.Queue.DeadLetterTopic; name != "" {
			ofAnyTopic[name] = true
		}
		if !core.TopicReserved(t.Name) && pattern.MatchString(t.Name) {
			matches = append(matches, t)
			deadLetterTopics[t.Config.Queue.DeadLetterTopic] = true
		}
		return true
	})
	ofGroups, own := make(map[string]bool), ""
	catalog.QueueGroups(func(q *core.QueueGroup) bool {
		name := q.Config.Retry.OwnDeadLetterTopic()
		if ofGroups[name] = true; q.Name == g.Name && g.Kind == Queue {
			own = name
		}
		return true
	})
	if slices.ContainsFunc(matches, func(t *core.Topic) bool {
		// A topic NAME.dead is also unused for a moment while a queue is created, and after it is deleted.
		return !ofAnyTopic[t.Name] && !ofGroups[t.Name] && !strings.HasSuffix(t.Name, ".dead")
	}) {
		maps.Copy(deadLetterTopics, ofGroups)
	}
	for _, t := range matches {
		switch {
		case t.Name == own || !readable(t.Name):
		case deadLetterTopics[t.Name]:
			skipped[t.Name] = t
		default:
			found[t.Name] = t
		}
	}
}
