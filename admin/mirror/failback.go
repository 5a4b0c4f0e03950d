package mirror

import (
	"context"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// role is the part that a topic's source plays in a switch between two sites. It is zero for any other source.
type role struct {
	demoted   bool     // the source starts no jobs, and delivers no scheduled messages
	drained   []string // the groups that the demoted source holds
	returning bool     // the source is a promoted copy of the destination's topic

	copied copiedScheduled // what a returning source had of the destination's scheduled messages
}

// roleIn returns the role of a source with the given settings.
func roleIn(source map[string]string, sourceID, id pulsemq.TopicID) role {
	if isMirrorOf(source, sourceID) {
		return role{demoted: true, drained: core.ParseHeldGroups(source[keyHeld])}
	}
	if source[keySource] != id.String() {
		return role{}
	}
	_, copied := splitPromoted(source[keyPromoted])
	return role{returning: true, copied: copied}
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

// isRunning reports whether a group may still process mirrored messages at the source. The members of a group that
// a demotion has stopped can stay connected. A hold stops workers at once, but consumers must first give up
// their partitions.
func (m *Mirror) isRunning(ctx context.Context, g *sourceGroup, c *checkpoint) (bool, error) {
	if active, err := m.source.active(ctx, g); !active {
		return false, err
	}
	for key := range m.mirroredCommits(g, c) {
		if !slices.Contains(m.roleOf(key.topic).drained, g.name) {
			return true, nil
		}
	}
	if g.queue {
		return false, nil
	}
	assigned, err := m.readAssignments(ctx, []*sourceGroup{g})
	for _, key := range assigned[g.name] {
		if _, mirrored := c.watermarks[key]; mirrored || key == unknownPartition {
			return true, err
		}
	}
	return false, err
}

// wasSetBack reports whether a group's offset at the source may replace a higher one at the destination. That is so if
// it has fallen since the last copy, whose offsets are in previous. In a failback, it is also so for a held group's
// first copy, because its state at the destination is from before the failover.
func (m *Mirror) wasSetBack(g *sourceGroup, key partitionKey, offset int64, previous map[partitionKey]commit) bool {
	if last, wasCopied := previous[key]; wasCopied {
		return offset < last.offset
	}
	return m.roleOf(key.topic).returning && m.holds(key.topic, g.name)
}

// addNeverCopied gives a problem to each missing topic that is demoted at the source, because no site can write to it.
func (m *Mirror) addNeverCopied(ctx context.Context, statuses []TopicStatus) {
	var missing []*TopicStatus
	for i := range statuses {
		if statuses[i].State == StateMissing {
			missing = append(missing, &statuses[i])
		}
	}
	eachInParallel(parallelMax, missing, func(s *TopicStatus) {
		ctx, cancel := m.request(ctx)
		defer cancel()
		m.mu.Lock()
		sourceID := m.topics[s.Topic].sourceID
		m.mu.Unlock()
		// The user may be allowed to list a topic that it doesn't mirror, but not to read its settings.
		if source, _ := m.source.settings(ctx, s.Topic); isMirrorOf(source, sourceID) {
			s.Problem = "the topic is demoted at the source, but was never copied; copy it with pulsectl mirror run, and then promote it"
		}
	})
}
