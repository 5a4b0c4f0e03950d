package main

import (
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
)

// streamGroup tracks a stream group in one partition.
type streamGroup struct {
	*history
	owners    map[int64]*groupMember // by owner epoch
	fence     int64                  // the highest epoch with a confirmed takeover
	committed int64                  // the highest offset that was acknowledged or shown
	tried     map[int64]bool         // offsets that members have sent
}

// ownership is a partition that a member has under one epoch.
type ownership struct {
	*reader
	group        *streamGroup
	owner        int64
	taken        bool
	asking       bool
	acknowledged int64
}

func (c *cluster) newStreamGroup(t *clusterTopic) {
	var groups []*streamGroup
	for _, h := range t.partitions {
		groups = append(groups, &streamGroup{history: h, owners: map[int64]*groupMember{},
			committed: -1, tried: map[int64]bool{-1: true}})
	}
	c.streams = append(c.streams, groups...)
	c.populate(t, proto.GroupKindStream, func(m *groupMember) func() {
		owned := make([]*ownership, len(groups))
		m.assigned = func(epochs []int64) {
			for i, epoch := range epochs {
				if epoch != 0 && (owned[i] == nil || owned[i].owner != epoch) {
					owned[i] = groups[i].give(m, epoch)
				} // it keeps committing revoked partitions until it is fenced
			}
		}
		return func() {
			for _, o := range owned {
				if o != nil && o.owner != 0 {
					o.step()
				}
			}
		}
	})
	outsider := c.newClient("outsider")
	c.every(100e6, func() bool {
		if p := outsider.anyNode(); p != nil {
			pick(c.world, groups...).ask(p, -1, func(*proto.FetchOffsetsResult, *proto.Error) {})
		}
		return true
	})
}

func (g *streamGroup) give(m *groupMember, epoch int64) *ownership {
	if other := g.owners[epoch]; other != nil && other.join.MemberID != m.join.MemberID {
		g.fail("%s and %s own it under epoch %d", other.join.MemberID, m.join.MemberID, epoch)
	}
	g.owners[epoch] = m
	return &ownership{reader: m.reader(g.history), group: g, owner: epoch}
}

// ask fetches the committed offset; with an owner epoch it takes the partition over.
func (g *streamGroup) ask(p *peer, owner int64,
	done func(*proto.FetchOffsetsResult, *proto.Error)) {
	committed, fence := g.committed, g.fence
	p.ask(&proto.FetchOffsetsRequest{Group: g.topic.group(), Items: []proto.FetchOffsetsItem{{
		TopicID: g.topic.id, Partition: g.number, OwnerEpoch: owner}}},
		func(m proto.Message, e *proto.Error) {
			answer, ok := m.(*proto.FetchOffsetsResponse)
			if ok {
				e = itemError(&answer.Items[0].Error)
			}
			if !ok || e != nil {
				done(nil, e)
				return
			}
			r := &answer.Items[0]
			if r.Committed < committed || fence > 0 && r.OwnerEpoch < fence {
				g.fail("stale read: %v says that the group is at %d under epoch %d; it was at %d under %d",
					p.node, r.Committed, r.OwnerEpoch, committed, fence)
			}
			if !g.tried[r.Committed] {
				g.fail("the group is at %d, which no member has committed", r.Committed)
			}
			g.committed = max(g.committed, r.Committed)
			done(r, nil)
		})
}

func (o *ownership) step() {
	if o.taken {
		o.fetch()
	}
	if o.asking || o.taken && o.next <= o.acknowledged {
		return
	}
	p := o.leaderOf(o.history)
	if o.asking = p != nil; p == nil {
		return
	}
	if o.taken {
		o.commit(p)
		return
	}
	o.group.ask(p, o.owner, func(r *proto.FetchOffsetsResult, e *proto.Error) {
		if o.answered(r != nil, e) {
			o.counts.takes++
			o.history.note("taken over", p, o.owner, r.Committed)
			o.group.fence = max(o.group.fence, o.owner)
			o.taken, o.next, o.epoch = true, max(0, r.Committed), r.LastEpoch
			o.acknowledged = o.next
		}
	})
}

func (o *ownership) commit(p *peer) {
	g, offset, fence := o.group, o.next, o.group.fence
	g.tried[offset] = true
	p.ask(&proto.CommitOffsetRequest{Group: g.topic.group(), Items: []proto.CommitOffsetItem{{
		TopicID: g.topic.id, Partition: g.number, OwnerEpoch: o.owner, Offset: offset,
		LastEpoch: o.epoch}}}, func(m proto.Message, e *proto.Error) {
		answer, ok := m.(*proto.CommitOffsetResponse)
		if ok {
			e = itemError(&answer.Items[0].Error)
		}
		if !o.answered(ok && e == nil, e) {
			return
		}
		o.counts.commits++
		g.note("committed", p, o.owner, offset)
		if o.owner < fence {
			g.fail("epoch %d commits %d at %v, and epoch %d had taken over before", o.owner, offset,
				p.node, fence)
		}
		o.acknowledged, g.committed = offset, max(g.committed, offset)
	})
}

// answered completes a request, and ends the ownership if it was fenced.
func (o *ownership) answered(ok bool, e *proto.Error) bool {
	o.asking = false
	if e != nil && e.Code == proto.CodeStaleEpoch {
		o.counts.fenced++
		o.history.lastError, o.owner = e, 0
	} else if !ok {
		o.missed(o.history, "a member", e)
	}
	return ok
}

// missing describes the group's unfinished work.
func (g *streamGroup) missing() string {
	if max(0, g.committed) < g.end {
		return fmt.Sprintf("the group of %v has committed %d of %d; last error: %v", g.history,
			g.committed, g.end, g.lastError)
	}
	return ""
}
