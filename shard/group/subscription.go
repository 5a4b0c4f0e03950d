package group

import (
	"encoding/binary"
	"regexp"
	"slices"
)

// subscription is the topic names and the pattern that a member asked for. Members that asked for the
// same share one, so its cost doesn't grow with their number.
type subscription struct {
	names     []span // in Group.names, ascending; replaced, but never modified
	namesSize int    // of the names in a record that spells them out
	pattern   string
	compiled  *regexp.Regexp // nil if there is no pattern, or it is too large

	members int
	index   int      // in Group.subscriptions; valid while a record or description is built
	topics  []uint64 // a bit for each of Group.Topics that it includes; nil if unknown
}

// subscriptionTo adds the names to the group's table, and returns their subscription. If that has no
// members, it is new, and its pattern is not compiled yet.
func (g *Group) subscriptionTo(names []string, pattern string) *subscription {
	s := &subscription{pattern: pattern}
	for _, i := range slices.Compact(internNames(&g.names, names)) {
		s.names = appendSpan(s.names, span{i, i + 1})
		s.namesSize += textPrefixSize + len(g.names.list[i])
	}
	for _, other := range g.subscriptions {
		if other.pattern == pattern && slices.Equal(other.names, s.names) {
			return other
		}
	}
	return s
}

// subscribe replaces a member's subscription. s is nil if the member leaves.
func (g *Group) subscribe(m *Member, s *subscription) {
	if s != nil {
		if s.members++; s.members == 1 {
			g.subscriptions = append(g.subscriptions, s)
		}
	}
	if old := m.subscription; old != nil {
		if old.members--; old.members == 0 {
			g.subscriptions = slices.DeleteFunc(g.subscriptions, func(s *subscription) bool { return s == old })
			g.unusedNames, g.unusedTopics = true, true
		}
	}
	m.subscription = s
}

// namesIn returns the names in some spans of a table.
func namesIn(table []string, spans []span) (names []string) {
	for _, s := range spans {
		names = append(names, table[s.base:s.next]...)
	}
	return names
}

func sortedNames(table []string, spans []span) []string {
	names := namesIn(table, spans)
	slices.Sort(names)
	return names
}

// lists reports whether the subscription has the name at an index, which may be -1.
func (s *subscription) lists(index int) bool {
	i, _ := slices.BinarySearchFunc(s.names, index, func(s span, index int) int { return s.next - 1 - index })
	return i < len(s.names) && s.names[i].base <= index
}

func (s *subscription) includes(t *Topic) bool {
	return s.lists(t.listed) || s.compiled != nil && s.compiled.MatchString(t.Name)
}

// hasTopic reports whether the member can be assigned Group.Topics[i]. It is valid after Group.subscriberLists.
func (m *Member) hasTopic(i int) bool { return m.topics[i/64]>>(i%64)&1 != 0 }

// subscriberLists returns the subscribers of each topic, sorted by ID. Consecutive topics with the same
// subscribers share a list.
func (g *Group) subscriberLists() [][]*Member {
	words := len(g.Topics)/64 + 1
	differs := make([]uint64, words) // from the previous topic, for any member
	compare := func(topics []uint64) {
		carry := uint64(0)
		for i, word := range topics {
			differs[i], carry = differs[i]|(word^(word<<1|carry)), word>>63
		}
	}
	for _, s := range g.subscriptions {
		if s.topics == nil {
			s.topics = make([]uint64, words)
			for i, t := range g.Topics {
				if s.includes(t) {
					s.topics[i/64] |= 1 << (i % 64)
				}
			}
		}
		compare(s.topics)
	}
	for _, topics := range g.findMemberTopics() {
		compare(topics)
	}
	lists := make([][]*Member, len(g.Topics))
	var list []*Member
	for i := range lists {
		if differs[i/64]>>(i%64)&1 != 0 {
			list = make([]*Member, 0, len(list))
			for _, m := range g.Members {
				if m.hasTopic(i) {
					list = append(list, m)
				}
			}
		}
		lists[i] = list
	}
	return lists
}

// listedNames returns the names that a subscription has.
func (g *Group) listedNames() nameUsage {
	used := g.names.usage()
	for _, s := range g.subscriptions {
		for _, names := range s.names {
			used.add(names)
		}
	}
	return used
}

// findTopicNames sets Topic.listed.
func (g *Group) findTopicNames() {
	at := -1
	for _, t := range g.Topics {
		at = findName(&g.names, t.Name, at+1)
		t.listed = at
	}
}

// dropUnusedNames removes the names that no subscription or topic refers to.
func (g *Group) dropUnusedNames() {
	used := g.listedNames()
	for _, t := range g.Topics {
		if t.listed >= 0 {
			used.add(span{t.listed, t.listed + 1})
		}
	}
	moved := g.names.keep(used)
	if g.unusedNames = false; moved == nil {
		return
	}
	for _, s := range g.subscriptions {
		var names []span
		for _, old := range s.names {
			names = appendSpan(names, moved.of(old))
		}
		s.names = names
	}
	g.findTopicNames()
}

// size returns the maximum size of the subscription in a wide record.
func (s *subscription) size() int { return 3*textPrefixSize + len(s.pattern) + len(s.names)*spanSize }

func (s *subscription) appendTo(b []byte) []byte {
	b = binary.AppendUvarint(appendText(b, s.pattern), uint64(s.namesSize))
	b = binary.AppendUvarint(b, uint64(len(s.names)))
	next := 0
	for _, names := range s.names {
		b = binary.AppendUvarint(b, uint64(names.base-next))
		b, next = binary.AppendUvarint(b, uint64(names.next-names.base)), names.next
	}
	return b
}

// subscription reads what appendTo wrote, for a table of the given length.
func (r *recordReader) subscription(names int) *subscription {
	s, next := &subscription{pattern: r.text(), namesSize: int(r.int())}, 0
	for n := r.count(); n > 0 && !r.bad; n-- {
		base := next + r.index(names-next)
		next = base + r.index(names-base+1)
		s.names = append(s.names, span{base, next})
	}
	return s
}
