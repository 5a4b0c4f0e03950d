package backup

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// A backup's topics may come from different runs, so they can contradict each other. A restore and its dry run
// resolve that in the same way: the newer copy wins, and the other one gets a warning.

// deadLetterChainMax is the most dead-letter topics that a broker allows after a new topic.
const deadLetterChainMax = 8

// plan removes the settings and groups that a broker would reject, and sorts each dead-letter topic before
// the topics and groups that refer to it.
func (m *Manifest) plan() {
	newestFirst := slices.Clone(m.Topics)
	slices.SortStableFunc(newestFirst, func(a, b *Topic) int { return b.Time.Compare(a.Time) })
	dropReusedGroups(newestFirst)
	for _, t := range m.Topics {
		t.keepArchivedJobs()
		t.dropLeaderRacks()
	}
	targets := m.deadLetterTargets(newestFirst)
	depths := map[*Topic]int{}
	var depth func(*Topic) int
	depth = func(t *Topic) int {
		if _, known := depths[t]; !known && targets[t] != nil {
			if depths[t] = 1 + depth(targets[t]); depths[t] > deadLetterChainMax {
				t.dropDeadLetterTopic("the chain of dead-letter topics is too long")
				depths[t] = 0
			}
		}
		return depths[t]
	}
	rank := map[*Topic]int{}
	for _, group := range slices.Sorted(maps.Keys(m.Queues)) {
		t := m.topic(m.Queues[group][deadLetterKey])
		if t != nil && compacts(t.Settings) {
			t.warn("it is compacted, so it is no longer the dead-letter topic of group %q", group)
			delete(m.Queues[group], deadLetterKey)
		}
		for ; t != nil; t = targets[t] {
			rank[t] = -1
		}
		if len(m.Queues[group]) == 0 {
			delete(m.Queues, group)
		}
	}
	slices.SortStableFunc(m.Topics, func(a, b *Topic) int { return cmp.Or(rank[a]-rank[b], depth(a)-depth(b)) })
}

// keepArchivedJobs changes the setting that would delete a topic's archived jobs right after a restore, if they
// are below the log start or the backup exceeds retention.bytes.
func (t *Topic) keepArchivedJobs() {
	if len(t.Archived.Jobs) > 0 && t.Settings[proto.TopicConfigRetentionUnfinished] == "delete" {
		t.Settings[proto.TopicConfigRetentionUnfinished] = "keep"
		t.warn("it gets retention.unfinished=keep instead of delete, which would delete its archived dead jobs; retry or discard them before you change it back")
	}
}

func (t *Topic) dropLeaderRacks() {
	if racks := t.Settings[proto.TopicConfigLeaderRacks]; racks != "" {
		t.warn("leader.racks=%s is not restored, because racks belong to a cluster; set it again if it still applies", racks)
	}
	delete(t.Settings, proto.TopicConfigLeaderRacks)
}

// deadLetterTargets returns each topic's dead-letter topic in the backup. The result has no cycles.
func (m *Manifest) deadLetterTargets(newestFirst []*Topic) map[*Topic]*Topic {
	targets := map[*Topic]*Topic{}
	for _, t := range newestFirst {
		target := m.topic(t.Settings[deadLetterKey])
		last := target
		for targets[last] != nil {
			last = targets[last]
		}
		switch {
		case target == nil:
		case last == t:
			t.dropDeadLetterTopic("the dead-letter topics would form a loop")
		case compacts(target.Settings):
			t.dropDeadLetterTopic("that topic is compacted")
		default:
			targets[t] = target
		}
	}
	return targets
}

func (t *Topic) dropDeadLetterTopic(reason string) {
	t.warn("%s=%s is not restored, because %s", deadLetterKey, t.Settings[deadLetterKey], reason)
	delete(t.Settings, deadLetterKey)
}

// dropReusedGroups removes the groups whose name was later used for the other kind of group.
func dropReusedGroups(newestFirst []*Topic) {
	isQueue := map[string]bool{}
	for _, t := range newestFirst {
		t.Groups = slices.DeleteFunc(t.Groups, func(g Group) bool {
			if queue, known := isQueue[g.Name]; known && queue != g.Queue {
				t.warn("group %q is not restored, because its name now belongs to another kind of group", g.Name)
				return true
			}
			isQueue[g.Name] = g.Queue
			return false
		})
	}
}

// warnOfMissingTargets notes the dead-letter topics that a restore of a topic needs, but doesn't create.
func (m *Manifest) warnOfMissingTargets(t *Topic) {
	targets := []string{t.Settings[deadLetterKey]}
	for _, g := range t.Groups {
		targets = append(targets, m.Queues[g.Name][deadLetterKey])
	}
	for _, name := range targets {
		if name != "" && m.topic(name) == nil {
			t.warn("the restore will fail unless the cluster already has the dead-letter topic %s", name)
		}
	}
}
