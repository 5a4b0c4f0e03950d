package group

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// Maximum sizes of the parts of a record, excluding strings, with every number at its largest. A
// record can therefore exceed its limit only by adding a member or topic, which is rejected, and
// never because epochs rise or partitions move.
const (
	headerSize      = 2 + 2*9 + 6 + 2*2 + shareSettingsBytes
	textPrefixSize  = 3 // the length prefix of a string
	memberSize      = 5*textPrefixSize + 4*10 + 1 + 3
	topicHeaderSize = 16 + textPrefixSize + 3
	assignmentSize  = 2
	spanSize        = 2 * 3
	partitionSize   = 2*2 + 6 // an epoch of 6 bytes: a thousand changes each second for a century
)

// wideBytesMin is the size below which a group has little to gain from becoming wide.
const wideBytesMin = 16 << 10

// Size returns the maximum size of the record under any assignment.
func (g *Group) Size() int {
	if g.storesOutline() {
		return g.outlineSize()
	}
	return g.fullSize()
}

// fullSize is like Size, but includes what an outline omits.
func (g *Group) fullSize() int {
	size := g.membersSize()
	if g.classic != nil {
		size += g.classic.orphanBytes()
	}
	for _, t := range g.Topics {
		size += g.topicSize(t.Name, t.listed, len(t.Partitions))
	}
	return size + g.assignmentsSize(len(g.Members), g.partitions())
}

// assignmentsSize returns the size of a queue group's member lists, which is 0 while all members
// share all partitions.
func (g *Group) assignmentsSize(members, partitions int) int {
	if g.Kind != Queue || members*partitions <= g.AssignmentsMax {
		return 0
	}
	return max(g.AssignmentsMax, partitions) * assignmentSize
}

func (g *Group) headerSize() int {
	size := headerSize + g.classic.size()
	if !g.usedTopics.HasAll() {
		size += len(g.usedTopics)
	}
	return size
}

func (g *Group) membersSize() int {
	size := g.headerSize() + g.membersBytes
	if g.classic != nil {
		for _, m := range g.Members {
			size += m.classic.size()
		}
	}
	for _, s := range g.subscriptions {
		size += g.subscriptionSize(s, s.members)
	}
	if g.wide {
		size += 2*textPrefixSize + g.names.size
	}
	return size
}

// subscriptionSize returns what a subscription adds to the record if it has that many members.
func (g *Group) subscriptionSize(s *subscription, members int) int {
	if g.wide {
		return min(members, 1) * s.size()
	}
	return members * (len(s.pattern) + s.namesSize)
}

// size excludes the member's subscription.
func (m *Member) size() int { return m.baseSize() + m.classic.size() }

// baseSize also excludes the member's state in the classic protocol.
func (m *Member) baseSize() int {
	return memberSize + len(m.ID) + len(m.Instance) + len(m.Client) + len(m.Host)
}

// sizeAfterJoin returns the size with a member that replaces old, unless that is nil.
func (g *Group) sizeAfterJoin(j *JoinParams, s *subscription, old *Member) int {
	size := g.Size() + memberSize + len(j.ID) + len(j.Instance) + len(j.Client) + len(j.Host)
	added := g.subscriptionSize(s, s.members+1) - g.subscriptionSize(s, s.members)
	if old == nil {
		members, partitions := len(g.Members), g.partitions()
		return size + added + g.assignmentsSize(members+1, partitions) - g.assignmentsSize(members, partitions)
	}
	if left := old.subscription; left != s {
		size += added + g.subscriptionSize(left, left.members-1) - g.subscriptionSize(left, left.members)
	}
	return size - old.size()
}

// fit returns an error if there is no room for a member. It makes a large group wide. The before argument
// is the size without the member's new names.
func (g *Group) fit(j *JoinParams, s *subscription, old *Member, before int) error {
	after := g.sizeAfterJoin(j, s, old)
	if !g.wide && after > wideBytesMin {
		g.wide = true
		if g.wide = g.sizeAfterJoin(j, s, old) <= g.SizeMax; g.wide {
			g.Dirty = true
			return nil
		}
	}
	if after <= max(before, g.SizeMax) {
		return nil
	}
	g.reached = g.sizeLimit
	return &TooLargeError{Size: before, More: after - before, Max: g.SizeMax, Limit: g.sizeLimit}
}

func namesSize(names []string) int {
	size := 0
	for _, name := range names {
		size += textPrefixSize + len(name)
	}
	return size
}

func (g *Group) topicSize(name string, listed, partitions int) int {
	if g.wide && listed >= 0 {
		name = ""
	}
	return topicHeaderSize + len(name) + partitions*partitionSize
}

// TooLargeError reports that a member does not fit in the group's record.
type TooLargeError struct {
	Size, More, Max int // bytes: the group's size, the member's size and the limit
	Limit           core.GroupLimit
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("the group is too large: its stored state needs up to %d bytes, this member would add %d, and the limit is %d; %v",
		e.Size, e.More, e.Max, e.Limit)
}
