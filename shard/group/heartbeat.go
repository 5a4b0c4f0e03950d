package group

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A heartbeat is held until its member has an update or its wait time ends.

// Expire responds to a heartbeat whose wait time has ended.
func (b *heartbeat) Expire() { b.end(nil) }

// endHeartbeats responds to the waiting heartbeats whose members have a new assignment or were removed.
func (e *groupState) endHeartbeats() {
	if e.notified == e.LastEpoch { // both take a new epoch
		return
	}
	e.notified = e.LastEpoch
	var due []*heartbeat
	for _, b := range e.heartbeats {
		if b.membershipEnded() || b.member.Version != b.applied {
			due = append(due, b)
		}
	}
	slices.SortFunc(due, func(a, b *heartbeat) int { // keep map order out of the output
		return cmp.Or(cmp.Compare(a.request.Received, b.request.Received), cmp.Compare(a.member.ID, b.member.ID))
	})
	var all []proto.GroupAssignment
	if len(due) > 1 {
		all = e.withhold(e.assignments()...)
	}
	for _, b := range due {
		b.end(all)
	}
}

// end responds to a waiting heartbeat. If all is not nil, it has the assignment of each member.
func (b *heartbeat) end(all []proto.GroupAssignment) {
	e := b.group
	c := e.coordinator
	c.shard().Wheel.Disarm(&b.timer)
	delete(e.heartbeats, b.member)
	if !b.membershipEnded() {
		c.replyHeartbeat(&b.request, e, b.member, b.applied, all)
		return
	}
	err := proto.CodeUnknownMember.Errorf("this consumer was removed from group %s: rejoin with a new member ID",
		core.Quote(e.Name))
	if b.member.Instance != "" && e.StaticMember(b.member.Instance) != nil {
		err = proto.CodeStaleEpoch.Errorf("another process has joined group %s with the same instance ID, %s",
			core.Quote(e.Name), core.Quote(b.member.Instance))
	}
	c.reply(&b.request, e, nil, err)
}

// failHeartbeats fails the members' waiting requests.
func (e *groupState) failHeartbeats(err *proto.Error) {
	for _, member := range e.Members {
		if b := e.heartbeats[member]; b != nil {
			e.coordinator.shard().Wheel.Disarm(&b.timer)
			e.coordinator.shard().Reject(&b.request, err)
		}
	}
	e.heartbeats = nil
	e.failClassicRequests(err)
}

// assignment returns the partitions that a member may read.
func assignment(g *Group, m *Member) proto.GroupAssignment {
	a := proto.GroupAssignment{Version: m.Version, Settled: true}
	for _, t := range g.Topics {
		var list []proto.AssignedPartition
		for i := range t.Partitions {
			switch p := &t.Partitions[i]; {
			case slices.Contains(p.Workers, m): // in a queue group, a partition has no single owner
				list = append(list, proto.AssignedPartition{Partition: uint32(i), OwnerEpoch: m.Epoch})
			case p.Target == m && p.Holder == m:
				list = append(list, proto.AssignedPartition{Partition: uint32(i), OwnerEpoch: p.Epoch})
			case p.Target == m:
				a.Settled = false
			}
		}
		if list != nil {
			a.Topics = append(a.Topics, proto.AssignedTopic{TopicID: t.ID, Name: t.Name,
				Partitions: list})
		}
	}
	return a
}

func (c *Coordinator) replyHeartbeat(r *mail.Request, e *groupState, member *Member,
	applied int64, all []proto.GroupAssignment) {
	response := &proto.HeartbeatResponse{GroupEpoch: e.Epoch}
	switch {
	case member.Version == applied:
	case all != nil:
		response.Assignment = &all[member.index]
	default:
		response.Assignment = new(e.nativeAssignment(member))
	}
	c.reply(r, e, response, nil)
}

// assignments is assignment for all members, in one pass.
func (g *Group) assignments() []proto.GroupAssignment {
	all := make([]proto.GroupAssignment, len(g.Members))
	for i, topics := range g.partitionsByMember(true, readerOf) {
		all[i] = proto.GroupAssignment{Version: g.Members[i].Version, Settled: true, Topics: topics}
	}
	g.eachPartition(func(_ *Topic, p *Partition) {
		if p.Target != nil && p.Holder != p.Target {
			all[p.Target.index].Settled = false
		}
	})
	return all
}

func readerOf(p *Partition) *Member {
	if p.Holder != p.Target {
		return nil
	}
	return p.Holder
}

func revokedFrom(p *Partition) *Member {
	if p.Holder == p.Target {
		return nil
	}
	return p.Holder
}

// partitionsByMember returns a list for each member. It adds each partition to the list of the member that
// memberOf returns, if any, and optionally to those of its workers.
func (g *Group) partitionsByMember(workers bool, memberOf func(*Partition) *Member) [][]proto.AssignedTopic {
	g.indexMembers()
	each := func(visit func(m *Member, t *Topic, number int, epoch int64)) {
		for _, t := range g.Topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				if m := memberOf(p); m != nil {
					visit(m, t, i, p.Epoch)
				}
				for k := 0; workers && k < len(p.Workers); k++ {
					visit(p.Workers[k], t, i, p.Workers[k].Epoch)
				}
			}
		}
	}
	counts := make([]int, len(g.Members))
	each(func(m *Member, _ *Topic, _ int, _ int64) { counts[m.index]++ })
	// All of a member's topics share one array of partitions.
	lists, partitions := make([][]proto.AssignedTopic, len(counts)), make([][]proto.AssignedPartition, len(counts))
	each(func(m *Member, t *Topic, number int, epoch int64) {
		i := m.index
		if lists[i] == nil {
			lists[i] = make([]proto.AssignedTopic, 0, min(counts[i], len(g.Topics)))
			partitions[i] = make([]proto.AssignedPartition, 0, counts[i])
		}
		if len(lists[i]) == 0 || lists[i][len(lists[i])-1].TopicID != t.ID {
			lists[i] = append(lists[i], proto.AssignedTopic{TopicID: t.ID, Name: t.Name})
			partitions[i] = partitions[i][len(partitions[i]):]
		}
		partitions[i] = append(partitions[i], proto.AssignedPartition{Partition: uint32(number), OwnerEpoch: epoch})
		lists[i][len(lists[i])-1].Partitions = slices.Clip(partitions[i])
	})
	return lists
}
