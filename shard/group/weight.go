package group

import "fmt"

// Maximum sizes of the parts of a record, excluding texts, with every number at its largest. A
// record can therefore exceed its limit only by adding a member or topic, which is rejected, and
// never because epochs rise or partitions move.
const (
	headWeight      = 2 + 2*9 + 6 + 2*2 + shareSettingsBytes
	textWeight      = 3 // the length before a text
	memberWeight    = 5*textWeight + 4*10 + 1 + 3
	topicHeadWeight = 16 + textWeight + 3
	shareWeight     = 2
	partitionWeight = 2*2 + 6 // an epoch of 6 bytes: a thousand changes each second for a century
)

// Weight returns the maximum size of the record under any assignment.
func (g *Group) Weight() int {
	weight := g.membersWeight()
	for _, t := range g.Topics {
		weight += topicWeight(t.Name, len(t.Partitions))
	}
	return weight + g.sharesWeight(len(g.Members), g.partitions())
}

// sharesWeight returns the size of a queue group's member lists, which is 0 while all members share
// all partitions.
func (g *Group) sharesWeight(members, partitions int) int {
	if g.Kind != Queue || members*partitions <= g.SharesMax {
		return 0
	}
	return max(g.SharesMax, partitions) * shareWeight
}

func (g *Group) membersWeight() int {
	weight := headWeight + g.classic.weight()
	for _, m := range g.Members {
		weight += m.weight()
	}
	return weight
}

func (m *Member) weight() int {
	return memberWeight + len(m.ID) + len(m.Instance) + len(m.Client) + len(m.Host) +
		len(m.Pattern) + namesWeight(m.Names) + m.classic.weight()
}

func joiningWeight(j *Joining, names []string) int {
	return memberWeight + len(j.ID) + len(j.Instance) + len(j.Client) + len(j.Host) +
		len(j.Pattern) + namesWeight(names)
}

func namesWeight(names []string) int {
	weight := 0
	for _, name := range names {
		weight += textWeight + len(name)
	}
	return weight
}

func topicWeight(name string, partitions int) int {
	return topicHeadWeight + len(name) + partitions*partitionWeight
}

// RoomError reports that a member does not fit in the group's record.
type RoomError struct {
	Weight, More, Max int // bytes: the group's size, the member's size and the limit
}

func (e *RoomError) Error() string {
	return fmt.Sprintf("the group is too large: its stored state needs up to %d bytes, this member would add %d, and the limit is %d; list fewer topics or use a pattern, and delete unused groups",
		e.Weight, e.More, e.Max)
}
