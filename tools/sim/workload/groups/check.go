package groups

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Calm stops members from misbehaving, and lengthens sessions so that no more members are removed.
func (g *Run) Calm() {
	if g == nil {
		return
	}
	for _, c := range g.all {
		for _, m := range c.members {
			m.session, m.rebalance, m.pace, m.again, m.nextBeat = 20e9, 20e9, 10e6, true, 0
			if m.conn.Wire != nil {
				m.conn.Wire.Resume()
			}
		}
	}
}

// Check checks that the groups converge: every partition has one owner, which has read to the end.
func (g *Run) Check() {
	if g == nil || g.Failed != nil {
		return
	}
	for _, c := range g.all {
		if len(c.members) == 0 && !c.deleting {
			c.spawn("")
		}
	}
	g.Calm()
	if !g.settle() {
		return
	}
	for _, c := range g.all {
		c.audit()
	}
	// A broker restart must not move any partition.
	before := g.owners()
	n := g.Nodes[0]
	if g.Random.IntN(2) == 0 {
		n.Kill()
	} else {
		n.PowerCut()
	}
	if !g.Until(g.Clock.Elapsed+world.HealTime, func() bool { return n.State == world.NodeUp }) {
		g.Fail("the node does not serve %d seconds after it was killed", int64(world.HealTime/1e9))
		return
	}
	if !g.settle() {
		return
	}
	if after := g.owners(); !slices.Equal(before, after) {
		g.Fail("a restart of the node moves partitions of groups: from %v to %v", before, after)
	}
	for _, c := range g.all {
		for _, m := range slices.Clone(c.members) {
			m.leave()
		}
	}
	if !g.Until(g.Clock.Elapsed+client.GroupHealTime, func() bool {
		return !slices.ContainsFunc(g.all, func(c *consumerGroup) bool {
			return len(c.members) > 0
		})
	}) {
		g.Fail("members of groups cannot leave within %d seconds", client.GroupHealTime/1e9)
	}
}

// settle waits until no group has a problem.
func (g *Run) settle() bool {
	for _, c := range g.all {
		c.problem = "not looked at yet"
		c.look()
	}
	for by := g.Clock.Elapsed + client.GroupHealTime; g.Failed == nil; {
		g.Sleep(50e6)
		i := slices.IndexFunc(g.all, func(c *consumerGroup) bool { return c.problem != "" })
		if i < 0 {
			return g.Failed == nil
		}
		if g.Clock.Elapsed > by {
			g.all[i].fail("is not settled %d seconds after the last fault: %s", client.GroupHealTime/1e9,
				g.all[i].problem)
		}
	}
	return false
}

// look polls the group and records its problem, until it has none.
func (c *consumerGroup) look() {
	w := c.world
	again := func(problem string) {
		c.problem = problem
		w.After(30e6, c.look)
	}
	if c.deleting {
		again("it is being deleted")
		return
	}
	if len(c.members) == 0 { // it was being deleted when the final members were added
		c.spawn("")
		w.Calm()
		again("nobody has joined yet")
		return
	}
	if problem := c.unsettled(); problem != "" {
		again(problem)
		return
	}
	c.describe(func(r *proto.DescribeGroupResponse) {
		if r == nil {
			again("it cannot be described")
			return
		}
		if problem := c.differs(r); problem != "" {
			again(problem)
			return
		}
		c.lag(again)
	})
}

// wanted returns the partitions that the group must assign.
func (c *consumerGroup) wanted() (logs []*client.LedgerLog) {
	for _, t := range c.world.Topics {
		if t.Created && !t.Deleted && c.wants(t) {
			logs = append(logs, t.Logs...)
		}
	}
	return logs
}

// unsettled describes why the members have not converged yet.
func (c *consumerGroup) unsettled() string {
	has := map[*client.LedgerLog]*member{}
	for _, m := range c.members {
		if m.epoch == 0 || m.again || m.joining || m.leaving || m.wanted != m.applied ||
			!m.conn.Open || m.heardIn != m.conn.Node.Life {
			return fmt.Sprintf("%s has assignment %d and has applied %d, member epoch %d", m.id,
				m.wanted, m.applied, m.epoch)
		}
		for _, h := range m.assignments {
			if h.progress == nil || !h.owned || h.revoked {
				return fmt.Sprintf("%s has not taken partition %d of topic %x over", m.id, h.number,
					h.topic)
			}
			l := h.progress.log
			if other := has[l]; other != nil {
				return fmt.Sprintf("partition %d of %s is owned by %s and %s", l.Number,
					l.Topic.Name, other.id, m.id)
			}
			has[l] = m
		}
	}
	wanted := c.wanted()
	for _, l := range wanted {
		if has[l] == nil {
			return fmt.Sprintf("partition %d of %s has no owner", l.Number, l.Topic.Name)
		}
	}
	if len(has) != len(wanted) {
		return fmt.Sprintf("%d partitions have owners, and there are %d", len(has), len(wanted))
	}
	most, least := 0, len(wanted)
	for _, m := range c.members {
		most, least = max(most, len(m.assignments)), min(least, len(m.assignments))
	}
	if most > least+1 {
		return fmt.Sprintf("a member has %d partitions, another %d", most, least)
	}
	return ""
}

// differs compares a description with what members know.
func (c *consumerGroup) differs(r *proto.DescribeGroupResponse) string {
	if r.State != proto.GroupStateSettled || len(r.Members) != len(c.members) {
		return fmt.Sprintf("it is described as %v with %d members of %d", r.State, len(r.Members),
			len(c.members))
	}
	for i := range r.Members {
		d := &r.Members[i]
		at := slices.IndexFunc(c.members, func(m *member) bool { return m.id == d.MemberID })
		if at < 0 {
			return "it is described with a member " + d.MemberID + " that is none"
		}
		m, n := c.members[at], 0
		for _, t := range d.Assignment.Topics {
			for _, p := range t.Partitions {
				n++
				if !slices.ContainsFunc(m.assignments, func(h *assignment) bool {
					return h.topic == t.TopicID && h.number == p.Partition &&
						h.epoch == p.OwnerEpoch
				}) {
					return fmt.Sprintf("%s is described as owning partition %d of %s under epoch %d and does not",
						m.id, p.Partition, t.Name, p.OwnerEpoch)
				}
			}
		}
		if n != len(m.assignments) || d.MemberEpoch != m.epoch || len(d.Leaving) > 0 {
			return fmt.Sprintf("%s is described with %d partitions and has %d", m.id, n,
				len(m.assignments))
		}
	}
	return ""
}

// lag checks whether the group has reached the end of every partition.
func (c *consumerGroup) lag(again func(string)) {
	request := &proto.FetchOffsetsRequest{Group: c.name}
	wanted := c.wanted()
	var then []groupGuarantees
	for _, l := range wanted {
		request.Items = append(request.Items,
			proto.FetchOffsetsItem{TopicID: l.Topic.ID, Partition: l.Number, OwnerEpoch: -1})
		then = append(then, c.of(l).guaranteed())
	}
	if len(wanted) == 0 {
		c.problem = ""
		return
	}
	c.request(request, func(m proto.Message, e *proto.Error) {
		r, ok := m.(*proto.FetchOffsetsResponse)
		if !ok {
			again("its offsets cannot be fetched")
			return
		}
		for i := range r.Items {
			item := &r.Items[i]
			if item.Error.Failed() {
				again(item.Error.Error())
				return
			}
			c.of(wanted[i]).observe(item, then[i], false)
			if item.Committed != item.HighWatermark &&
				(item.Committed >= 0 || item.LogStartOffset < item.HighWatermark) {
				again(fmt.Sprintf("partition %d of %s is committed up to %d of %d",
					wanted[i].Number, wanted[i].Topic.Name, item.Committed, item.HighWatermark))
				return
			}
		}
		c.problem = ""
	})
}

// audit checks that the group has read every record of the topics that never lose records.
func (c *consumerGroup) audit() {
	for _, l := range c.wanted() {
		if l.Topic.WasWeak() || l.FinalRead == nil {
			continue
		}
		p := c.of(l)
		for _, base := range l.FinalRead.Bases {
			if !p.covers(base) {
				p.fail("the record at %d was never read; read were %v", base, p.read)
				return
			}
		}
	}
}

// owner is a partition's owner and owner epoch.
type owner struct {
	group, member string
	log           int64
	epoch         int64
}

func (g *Run) owners() (list []owner) {
	for _, c := range g.all {
		for _, l := range c.wanted() {
			for _, m := range c.members {
				for _, h := range m.assignments {
					if h.progress != nil && h.progress.log == l {
						list = append(list, owner{c.name, m.id, l.Key(), h.epoch})
					}
				}
			}
		}
	}
	return list
}
