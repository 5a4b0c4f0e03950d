package group

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// ListWorkers handles mail.MessageListWorkers. An unknown group has no members.
func (c *Coordinator) ListWorkers(r *mail.Message) {
	var response mail.Message
	topic, number, ok := mail.ParseWorkersRequest(r.Body)
	if !ok {
		response.Code = proto.CodeInvalidRequest
	} else if e := c.ByName[r.Group]; e != nil {
		var workers []*Member
		for _, t := range e.Topics {
			if t.ID == topic && int(number) < len(t.Partitions) {
				workers = t.Partitions[number].Workers
			}
		}
		for _, m := range workers {
			response.Body = mail.AppendWorker(response.Body, m.ID)
		}
		response.Records = uint32(len(e.Members) - len(workers))
	}
	c.shard().RespondToRPC(r.From, r.RequestID, response)
}

// reassignQueue rebalances a queue group. Each partition goes to all subscribers of its topic if
// AssignmentsMax allows, and otherwise to as many as it allows, the same number for each partition.
// Members with the same subscription differ in load by at most one, and nothing moves needlessly.
// Changes take effect immediately, because each message is leased to one member.
func (g *Group) reassignQueue() {
	readers, wanted := g.subscriberLists(), 0
	for i, t := range g.Topics {
		if len(readers[i]) > 0 {
			wanted += len(t.Partitions)
		}
	}
	s := queueAssignor{workersMax: max(1, g.AssignmentsMax/max(1, wanted)), changed: make(map[*Member]bool)}
	for _, m := range g.Members {
		m.load, m.marked = 0, 0
	}
	for i, t := range g.Topics {
		for k := range t.Partitions {
			p := &t.Partitions[k]
			for j := len(p.Workers) - 1; j >= 0; j-- {
				if m := p.Workers[j]; m.subscription != nil && m.hasTopic(i) {
					m.load++
				} else {
					p.Workers = slices.Delete(p.Workers, j, j+1)
					s.changed[m] = true
				}
			}
		}
	}
	for i, t := range g.Topics {
		for k := range t.Partitions {
			s.resize(&t.Partitions[k], readers[i])
		}
	}
	for moved := len(g.Members) > 0; moved; { // terminates: each move brings two loads closer
		moved = false
		lowest := leastLoaded(g.Members).load
		for i, t := range g.Topics {
			if s.workersMax >= len(readers[i]) { // every subscriber already has it
				continue
			}
			for k := range t.Partitions {
				if s.balance(&t.Partitions[k], readers[i], lowest) {
					moved, lowest = true, leastLoaded(g.Members).load
				}
			}
		}
	}
	for m := range s.changed { // all get the same version, so map order does not matter
		m.Version = g.Epoch
	}
}

// queueAssignor is one run of reassignQueue.
type queueAssignor struct {
	workersMax int // maximum members per partition
	changed    map[*Member]bool
	marks      int
	idle       []*Member // reused by resize
}

// mark gives the members a new tag that no other member has. The tag is valid until the next call.
func (s *queueAssignor) mark(members []*Member) {
	s.marks++
	for _, m := range members {
		m.marked = s.marks
	}
}

// resize gives a partition as many members as it may have.
func (s *queueAssignor) resize(p *Partition, readers []*Member) {
	want := min(s.workersMax, len(readers))
	for len(p.Workers) > want {
		s.unassign(p, busiest(p.Workers))
	}
	if len(p.Workers) == want {
		return
	}
	s.mark(p.Workers)
	idle := s.idle[:0]
	for _, m := range readers {
		switch {
		case m.marked == s.marks:
		case want == len(readers): // there is nothing to choose
			s.assign(p, m)
		default:
			idle = append(idle, m)
		}
	}
	if s.idle = idle; want == len(p.Workers)+1 {
		idle[0] = leastLoaded(idle)
	} else if len(p.Workers)+len(idle) > want {
		slices.SortStableFunc(idle, func(a, b *Member) int { return a.load - b.load })
	}
	for _, m := range idle[:want-len(p.Workers)] {
		s.assign(p, m)
	}
}

// balance moves a partition from its busiest member to a subscriber whose load is at least two
// lower. No member's load is below lowest.
func (s *queueAssignor) balance(p *Partition, readers []*Member, lowest int) bool {
	from := busiest(p.Workers)
	if p.Workers[from].load-lowest < 2 {
		return false
	}
	var to *Member
	for _, m := range readers {
		if p.Workers[from].load-m.load >= 2 && (to == nil || m.load < to.load) &&
			!slices.Contains(p.Workers, m) {
			to = m
		}
	}
	if to == nil {
		return false
	}
	s.unassign(p, from)
	s.assign(p, to)
	return true
}

func (s *queueAssignor) assign(p *Partition, m *Member) {
	p.Workers = append(p.Workers, m)
	m.load++
	s.changed[m] = true
}

func (s *queueAssignor) unassign(p *Partition, i int) {
	m := p.Workers[i]
	p.Workers = slices.Delete(p.Workers, i, i+1)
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
