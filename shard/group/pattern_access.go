package group

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/ring/mail"
)

// A pattern matches only the topics that its member may read. Permissions are not stored. Every join and
// heartbeat carries them, so they are known before a member is sent an assignment.

// memberAccess is a member's permission to read the topics that its pattern matches.
type memberAccess struct {
	known    bool             // false from a change of coordinator until the member's next request
	readable mail.TopicAccess // nil for all topics
}

func (a memberAccess) reads(topic string) bool {
	return a.readable == nil || a.readable.ReadsTopic(topic)
}

// setAccess records a member's permissions, and reports whether the group must be reassigned.
func (g *Group) setAccess(m *Member, readable mail.TopicAccess) bool {
	before, after := m.access, memberAccess{true, readable}
	if before == after || m.subscription.compiled == nil {
		return false
	}
	m.access = after
	g.unresolved = g.unresolved || !g.sharesAccess(m, after) || before.known && !g.sharesAccess(m, before)
	return slices.ContainsFunc(g.Topics, func(t *Topic) bool {
		if before.known {
			return before.reads(t.Name) != after.reads(t.Name)
		}
		// A change of coordinator must not cause a rebalance by itself.
		return !after.reads(t.Name) && slices.ContainsFunc(t.Partitions, func(p Partition) bool {
			return p.Target == m || p.Holder == m || slices.Contains(p.Workers, m)
		})
	})
}

// sharesAccess reports whether another member with m's subscription has the given access.
func (g *Group) sharesAccess(m *Member, a memberAccess) bool {
	return slices.ContainsFunc(g.Members, func(other *Member) bool {
		return other != m && other.subscription == m.subscription && other.access == a
	})
}

// readableBy returns a function that reports whether some member with the pattern may read a topic.
// A member whose access is unknown keeps the group's topics, but adds none.
func (g *Group) readableBy(pattern string) func(topic string) bool {
	var distinct []memberAccess
	for _, m := range g.Members {
		if m.subscription.pattern == pattern && !slices.Contains(distinct, m.access) {
			distinct = append(distinct, m.access)
		}
	}
	return func(topic string) bool {
		return slices.ContainsFunc(distinct, func(a memberAccess) bool {
			if a.known {
				return a.reads(topic)
			}
			_, assigned := slices.BinarySearchFunc(g.Topics, topic,
				func(t *Topic, name string) int { return strings.Compare(t.Name, name) })
			return assigned
		})
	}
}

// findMemberTopics sets Member.topics from subscription.topics. It returns the bit sets that it had to
// narrow. Topics that a member names were authorized when it joined.
func (g *Group) findMemberTopics() (narrowed [][]uint64) {
	type reader struct {
		*subscription
		memberAccess
	}
	shared := make(map[reader][]uint64)
	for _, m := range g.Members {
		if m.topics = m.subscription.topics; m.access.readable == nil {
			continue
		}
		r := reader{m.subscription, m.access}
		if shared[r] == nil {
			topics := slices.Clone(m.topics)
			for i, t := range g.Topics {
				if m.hasTopic(i) && !r.lists(t.listed) && !r.reads(t.Name) {
					topics[i/64] &^= 1 << (i % 64)
				}
			}
			shared[r], narrowed = topics, append(narrowed, topics)
		}
		m.topics = shared[r]
	}
	return narrowed
}
