package mirror

import (
	"maps"
	"math"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// role is the part that a topic's source plays in a switch between two sites, or in a chain of mirrors.
// It is zero for any other source.
type role struct {
	demoted   bool     // the source starts no jobs, and delivers no scheduled messages
	drained   []string // the groups that the demoted source holds
	returning bool     // the source is a promoted copy of the destination's topic
	waiting   []string // the groups that the source holds as a mirror of a third cluster, where they are running
}

// roleIn returns the role of a source with the given settings.
func roleIn(source map[string]string, sourceID, id pulsemq.TopicID) role {
	if isMirrorOf(source, sourceID) {
		return role{demoted: true, drained: core.ParseHeldGroups(source[keyHeld])}
	}
	r := role{returning: source[keySource] == id.String()}
	if source[keyMirror] == "true" {
		r.waiting = core.ParseHeldGroups(source[keyHeld])
	}
	return r
}

// roleOf returns the role that a topic's source had at its last check.
func (m *Mirror) roleOf(topic string) role {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.topics[topic]; t != nil {
		return t.role
	}
	return role{}
}

// isDrained reports whether a demotion has stopped a group in all of its mirrored topics. Its members can then
// stay connected to the source during a promotion.
func (m *Mirror) isDrained(g *sourceGroup, c *checkpoint) bool {
	for key := range m.mirroredCommits(g, c) {
		if !slices.Contains(m.roleOf(key.topic).drained, g.name) {
			return false
		}
	}
	return true
}

// lastCopied completes the offsets that this process has last copied for a group. In a failback, a held group's
// state is from before the failover, so the source's first offsets count as lowered and replace it.
func (m *Mirror) lastCopied(g *sourceGroup, copied map[partitionKey]commit) map[partitionKey]commit {
	all := map[partitionKey]commit{}
	for key := range g.commits {
		if m.roleOf(key.topic).returning && slices.Contains(m.heldBy(key.topic), g.name) {
			all[key] = commit{offset: math.MaxInt64}
		}
	}
	maps.Copy(all, copied)
	return all
}
