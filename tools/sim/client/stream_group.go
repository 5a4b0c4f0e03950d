package client

import (
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// StreamGroup tracks a stream group in one partition.
type StreamGroup struct {
	*History
	Owners    map[int64]*GroupMember // by owner epoch
	fence     int64                  // the highest epoch with a confirmed takeover
	Committed int64                  // the highest offset that was acknowledged or shown
	Tried     map[int64]bool         // offsets that members have sent
	rewinds   bool                   // a late Kafka commit may lower the offset
}

// ownership is a partition that a member has under one epoch.
type ownership struct {
	*Consumer
	group        *StreamGroup
	owner        int64
	taken        bool
	asking       bool
	acknowledged int64
}

// NewStreamGroup starts a group of SDK consumers, and returns its partitions.
func (c *Cluster) NewStreamGroup(t *Topic) []*StreamGroup {
	var groups []*StreamGroup
	for _, h := range t.Partitions {
		groups = append(groups, &StreamGroup{History: h, Owners: map[int64]*GroupMember{},
			Committed: -1, Tried: map[int64]bool{-1: true}})
	}
	c.Streams = append(c.Streams, groups...)
	c.populate(t, proto.GroupKindStream, func(m *GroupMember) func() {
		owned := make([]*ownership, len(groups))
		m.Assigned = func(epochs []int64) {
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
	outsider := c.NewClient("outsider")
	c.Every(100e6, func() bool {
		if p := outsider.AnyNode(); p != nil {
			world.Pick(c.World, groups...).ask(p, -1, func(*proto.FetchOffsetsResult, *proto.Error) {})
		}
		return true
	})
	return groups
}

func (g *StreamGroup) give(m *GroupMember, epoch int64) *ownership {
	if other := g.Owners[epoch]; other != nil && other.Join.MemberID != m.Join.MemberID {
		g.Fail("%s and %s own it under epoch %d", other.Join.MemberID, m.Join.MemberID, epoch)
	}
	g.Owners[epoch] = m
	return &ownership{Consumer: m.newConsumerOn(g.History), group: g, owner: epoch}
}

// ask fetches the committed offset; with an owner epoch it takes the partition over.
func (g *StreamGroup) ask(p *Conn, owner int64,
	done func(*proto.FetchOffsetsResult, *proto.Error)) {
	committed, fence := g.Committed, g.fence
	p.Request(&proto.FetchOffsetsRequest{Group: g.Topic.Group(), Items: []proto.FetchOffsetsItem{{
		TopicID: g.Topic.ID, Partition: g.Number, OwnerEpoch: owner}}},
		func(m proto.Message, e *proto.Error) {
			response, ok := m.(*proto.FetchOffsetsResponse)
			if ok {
				e = ItemError(&response.Items[0].Error)
			}
			if !ok || e != nil {
				done(nil, e)
				return
			}
			r := &response.Items[0]
			if r.Committed < committed && !g.rewinds || fence > 0 && r.OwnerEpoch < fence {
				g.Fail("stale read: %v says that the group is at %d under epoch %d; it was at %d under %d",
					p.Node, r.Committed, r.OwnerEpoch, committed, fence)
			}
			if !g.Tried[r.Committed] {
				g.Fail("the group is at %d, which no member has committed", r.Committed)
			}
			g.Committed = max(g.Committed, r.Committed)
			done(r, nil)
		})
}

func (o *ownership) step() {
	if o.taken {
		o.Fetch()
	}
	if o.asking || o.taken && o.Next <= o.acknowledged {
		return
	}
	p := o.LeaderOf(o.History)
	if o.asking = p != nil; p == nil {
		return
	}
	if o.taken {
		o.commit(p)
		return
	}
	o.group.ask(p, o.owner, func(r *proto.FetchOffsetsResult, e *proto.Error) {
		if o.responded(r != nil, e) {
			o.Count(CountTakes)
			o.History.note("taken over", p, o.owner, r.Committed)
			o.group.fence = max(o.group.fence, o.owner)
			o.taken, o.Next, o.Epoch = true, max(0, r.Committed), r.LastEpoch
			o.acknowledged = o.Next
		}
	})
}

func (o *ownership) commit(p *Conn) {
	g, offset, fence := o.group, o.Next, o.group.fence
	g.Tried[offset] = true
	p.Request(&proto.CommitOffsetRequest{Group: g.Topic.Group(), Items: []proto.CommitOffsetItem{{
		TopicID: g.Topic.ID, Partition: g.Number, OwnerEpoch: o.owner, Offset: offset,
		LastEpoch: o.Epoch}}}, func(m proto.Message, e *proto.Error) {
		response, ok := m.(*proto.CommitOffsetResponse)
		if ok {
			e = ItemError(&response.Items[0].Error)
		}
		if !o.responded(ok && e == nil, e) {
			return
		}
		o.Count(CountCommits)
		g.note("committed", p, o.owner, offset)
		if o.owner < fence {
			g.Fail("epoch %d commits %d at %v, and epoch %d had taken over before", o.owner, offset,
				p.Node, fence)
		}
		o.acknowledged, g.Committed = offset, max(g.Committed, offset)
	})
}

// responded completes a request, and ends the ownership if it was fenced.
func (o *ownership) responded(ok bool, e *proto.Error) bool {
	o.asking = false
	if e != nil && e.Code == proto.CodeStaleEpoch {
		o.Count(CountFenced)
		o.History.LastError, o.owner = e, 0
	} else if start := o.trimmedTo(e); start > 0 { // a takeover has succeeded anyway
		o.group.fence = max(o.group.fence, o.owner)
		o.taken, o.Next, o.Epoch = true, max(o.Next, start), -1
	} else if !ok {
		o.HandleError(o.History, "a member", e)
	}
	return ok
}

// trimmedTo returns the log start if a requested trim explains an error, and otherwise 0.
func (o *ownership) trimmedTo(e *proto.Error) int64 {
	if e == nil || e.Code != proto.CodeOffsetOutOfRange || e.Offsets == nil ||
		e.Offsets.Earliest > o.History.TrimAsked || o.Next > e.Offsets.Latest {
		return 0
	}
	return e.Offsets.Earliest
}

// Missing describes the group's unfinished work.
func (g *StreamGroup) Missing() string {
	if max(0, g.Committed) < g.End {
		return fmt.Sprintf("the group of %v has committed %d of %d; last error: %v", g.History,
			g.Committed, g.End, g.LastError)
	}
	return ""
}
