package group

import "fmt"

// Maximum sizes of the parts of a record, excluding strings, with every number at its largest. A
// record can therefore exceed its limit only by adding a member or topic, which is rejected, and
// never because epochs rise or partitions move.
const (
	headerSize      = 2 + 2*9 + 6 + 2*2 + shareSettingsBytes
	textPrefixSize  = 3 // the length prefix of a string
	memberSize      = 5*textPrefixSize + 4*10 + 1 + 3
	topicHeaderSize = 16 + textPrefixSize + 3
	assignmentSize  = 2
	partitionSize   = 2*2 + 6 // an epoch of 6 bytes: a thousand changes each second for a century
)

// Size returns the maximum size of the record under any assignment.
func (g *Group) Size() int {
	size := g.membersSize()
	for _, t := range g.Topics {
		size += topicSize(t.Name, len(t.Partitions))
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

func (g *Group) membersSize() int {
	size := headerSize + g.classic.size()
	if !g.usedTopics.HasAll() {
		size += len(g.usedTopics)
	}
	for _, m := range g.Members {
		size += m.size()
	}
	return size
}

func (m *Member) size() int {
	return memberSize + len(m.ID) + len(m.Instance) + len(m.Client) + len(m.Host) +
		len(m.Pattern) + namesSize(m.Names) + m.classic.size()
}

func joinSize(j *JoinParams, names []string) int {
	return memberSize + len(j.ID) + len(j.Instance) + len(j.Client) + len(j.Host) +
		len(j.Pattern) + namesSize(names)
}

func namesSize(names []string) int {
	size := 0
	for _, name := range names {
		size += textPrefixSize + len(name)
	}
	return size
}

func topicSize(name string, partitions int) int {
	return topicHeaderSize + len(name) + partitions*partitionSize
}

// TooLargeError reports that a member does not fit in the group's record.
type TooLargeError struct {
	Size, More, Max int // bytes: the group's size, the member's size and the limit
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("the group is too large: its stored state needs up to %d bytes, this member would add %d, and the limit is %d; list fewer topics or use a pattern, and delete unused groups",
		e.Size, e.More, e.Max)
}
