package group

import "slices"

// shareQueue rebalances a queue group. Each partition goes to all subscribers of its topic if
// SharesMax allows, and otherwise to as many as it allows, the same number for each partition.
// Members with the same subscription differ in load by at most one, and nothing moves needlessly.
// Changes take effect immediately, because each message is leased to one member.
func (g *Group) shareQueue() {
	readers := make([][]*Member, len(g.Topics)) // per topic, sorted by ID
	wanted := 0
	for i, t := range g.Topics {
		readers[i] = g.readers(t)
		if len(readers[i]) > 0 {
			wanted += len(t.Partitions)
		}
	}
	s := sharing{most: max(1, g.SharesMax/max(1, wanted)), changed: make(map[*Member]bool)}
	for _, m := range g.Members {
		m.load, m.marked = 0, 0
	}
	for i, t := range g.Topics {
		s.mark(readers[i])
		for k := range t.Partitions {
			p := &t.Partitions[k]
			for j := len(p.Shared) - 1; j >= 0; j-- {
				if m := p.Shared[j]; m.marked == s.marks {
					m.load++
				} else {
					p.Shared = slices.Delete(p.Shared, j, j+1)
					s.changed[m] = true
				}
			}
		}
	}
	for i, t := range g.Topics {
		for k := range t.Partitions {
			s.size(&t.Partitions[k], readers[i])
		}
	}
	for moved := true; moved; { // terminates: each move brings two loads closer
		moved = false
		for i, t := range g.Topics {
			if s.most >= len(readers[i]) { // every subscriber already has it
				continue
			}
			for k := range t.Partitions {
				moved = s.level(&t.Partitions[k], readers[i]) || moved
			}
		}
	}
	for m := range s.changed { // all get the same version, so map order does not matter
		m.Version = g.Epoch
	}
}

// sharing is one run of shareQueue.
type sharing struct {
	most    int // maximum members per partition
	changed map[*Member]bool
	marks   int
}

// mark tags the members to distinguish them from all others, until the next call.
func (s *sharing) mark(members []*Member) {
	s.marks++
	for _, m := range members {
		m.marked = s.marks
	}
}

// size gives a partition as many members as it may have.
func (s *sharing) size(p *Partition, readers []*Member) {
	want := min(s.most, len(readers))
	for len(p.Shared) > want {
		s.take(p, busiest(p.Shared))
	}
	if len(p.Shared) == want {
		return
	}
	s.mark(p.Shared)
	idle := make([]*Member, 0, len(readers)-len(p.Shared))
	for _, m := range readers {
		if m.marked != s.marks {
			idle = append(idle, m)
		}
	}
	if len(p.Shared)+len(idle) > want {
		slices.SortStableFunc(idle, func(a, b *Member) int { return a.load - b.load })
	}
	for _, m := range idle[:want-len(p.Shared)] {
		s.give(p, m)
	}
}

// level moves one share of a partition from its busiest member to a subscriber whose load is at
// least two lower.
func (s *sharing) level(p *Partition, readers []*Member) bool {
	from := busiest(p.Shared)
	var to *Member
	for _, m := range readers {
		if p.Shared[from].load-m.load >= 2 && (to == nil || m.load < to.load) &&
			!slices.Contains(p.Shared, m) {
			to = m
		}
	}
	if to == nil {
		return false
	}
	s.take(p, from)
	s.give(p, to)
	return true
}

func (s *sharing) give(p *Partition, m *Member) {
	p.Shared = append(p.Shared, m)
	m.load++
	s.changed[m] = true
}

func (s *sharing) take(p *Partition, i int) {
	m := p.Shared[i]
	p.Shared = slices.Delete(p.Shared, i, i+1)
	m.load--
	s.changed[m] = true
}

// busiest returns the index of the member with the highest load.
func busiest(members []*Member) int {
	best := 0
	for i, m := range members {
		if m.load > members[best].load {
			best = i
		}
	}
	return best
}

// readers returns a topic's subscribers, sorted by ID.
func (g *Group) readers(t *Topic) (readers []*Member) {
	for _, m := range g.Members {
		if m.wants(t) {
			readers = append(readers, m)
		}
	}
	return readers
}

// Shares reports whether a member may lease jobs from the partition.
func (p *Partition) Shares(m *Member) bool { return slices.Contains(p.Shared, m) }
