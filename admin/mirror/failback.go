package mirror

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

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
	return m.hasPartitions(ctx, g, c)
}

// hasPartitions reports whether a consumer group's members may have a mirrored partition at the source.
func (m *Mirror) hasPartitions(ctx context.Context, g *sourceGroup, c *checkpoint) (found bool, err error) {
	note := func(topic string, partitions []int32) {
		for _, number := range partitions {
			_, mirrored := c.watermarks[partitionKey{topic, number}]
			found = found || mirrored
		}
	}
	if g.protocol == "consumer" { // only this request includes the partitions that a member is giving up
		err = askSource(ctx, m, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.name}}, func(r *kmsg.ConsumerGroupDescribeResponse) (code int16) {
			for _, d := range r.Groups {
				code = cmp.Or(code, d.ErrorCode)
				for _, member := range d.Members {
					for _, t := range member.Assignment.TopicPartitions {
						note(t.Topic, t.Partitions)
					}
				}
			}
			return code
		})
		return found, err
	}
	err = askSource(ctx, m, &kmsg.DescribeGroupsRequest{Groups: []string{g.name}}, func(r *kmsg.DescribeGroupsResponse) (code int16) {
		for _, d := range r.Groups {
			code = cmp.Or(code, d.ErrorCode)
			for _, member := range d.Members {
				var assigned kmsg.ConsumerMemberAssignment
				if assigned.ReadFrom(member.MemberAssignment) != nil { // it is unknown during a rebalance
					found = true
				}
				for _, t := range assigned.Topics {
					note(t.Topic, t.Partitions)
				}
			}
		}
		return code
	})
	return found, err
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
