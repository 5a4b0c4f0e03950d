package group

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// deadLetterMatching says whether a group's patterns match dead-letter topics, as they did in release 0.3.
// See ADR 30.
type deadLetterMatching struct {
	configured bool // by topics.patterns-match-dead-letters
	undecided  bool // the group's topics come from a record that release 0.3 may have written
	inherited  bool // the consumer group was reading one in that record
	resolved   bool // its patterns have been resolved since core.LevelSafeDefaults, so it can't inherit any more
}

// restoreMatching reads the flags of a stored group whose subscriptions have been parsed.
func (g *Group) restoreMatching(flags byte) {
	d := &g.deadLetters
	d.inherited, d.resolved = flags&flagDeadLetters != 0, flags&flagPatternsResolved != 0
	d.undecided = !d.inherited && !d.resolved &&
		slices.ContainsFunc(g.subscriptions, func(s *subscription) bool { return s.pattern != "" })
}

// addPatterns adds the topics that the patterns subscribe to.
func (g *Group) addPatterns(found map[string]*core.Topic, catalog Catalog, patterns map[string]*regexp.Regexp) {
	d, skipped := &g.deadLetters, make(map[string]*core.Topic)
	for text, pattern := range patterns { // the result does not depend on their order
		g.addMatches(found, skipped, catalog, pattern, g.readableBy(text))
	}
	// Data at a lower level has not been migrated, so the previous release has made this decision.
	if !d.resolved && len(patterns) > 0 && g.Kind != Queue && catalog.Level() >= core.LevelSafeDefaults {
		if d.undecided && !d.configured {
			d.inherited = slices.ContainsFunc(g.Topics, func(t *Topic) bool { return skipped[t.Name] != nil && found[t.Name] == nil })
		}
		d.resolved, g.Dirty = true, true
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
