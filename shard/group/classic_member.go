package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file handles SyncGroup, Heartbeat and LeaveGroup for classic groups.

// classicMember finds a member of the current generation and renews its session. e may be nil.
func (e *groupState) classicMember(id, instance string, generation int32) (*Member, int16) {
	if e == nil || e.classic == nil {
		return nil, kafkaUnknownMember
	}
	m, code := e.kafkaMember(id, instance)
	switch {
	case code != kafkaNone:
		return nil, code
	case generation != e.classic.generation:
		return nil, kafkaIllegalGeneration
	}
	m.LastHeartbeat = e.coordinator.shard().Now
	return m, kafkaNone
}

func (c *Coordinator) syncClassic(r *mail.Request, b *kmsg.SyncGroupRequest, truncated bool) {
	e := c.ByName[b.Group]
	m, code := e.classicMember(b.MemberID, textOf(b.InstanceID), b.Generation)
	switch {
	case code != kafkaNone:
	case b.ProtocolType != nil && *b.ProtocolType != e.classic.protocolType,
		b.Protocol != nil && *b.Protocol != e.classic.protocol:
		code = kafkaInconsistentProtocol
	case e.classic.phase == classicJoining:
		code = kafkaRebalanceInProgress
	}
	if code != kafkaNone {
		c.reply(r, e, &kmsg.SyncGroupResponse{ErrorCode: code}, nil)
		return
	}
	request := *r
	c.configure(e)
	e.syncClassic(&request, m, b.GroupAssignment, truncated, c.shard().Now)
	c.Changed(e)
}

// syncClassic sends members their assignments as soon as the leader has provided them.
func (g *Group) syncClassic(r *mail.Request, m *Member,
	assignments []kmsg.SyncGroupRequestGroupAssignment, truncated bool, now int64) {
	c := g.classic
	c.interrupt(m, kafkaRebalanceInProgress)
	m.classic.sync, m.RebalanceDeadline = r, 0
	if c.phase == classicSyncing && m.ID == c.leader && !g.assignClassic(assignments, truncated, now) {
		c.interrupt(m, kafkaGroupMaxSizeReached)
		g.rebalance(now)
	}
	if c.phase != classicStable {
		return
	}
	for _, m := range g.Members {
		if r := m.classic.sync; r != nil {
			m.classic.sync, m.LastHeartbeat = nil, now
			c.reply(r, &kmsg.SyncGroupResponse{ProtocolType: nullable(c.protocolType),
				Protocol: nullable(c.protocol), MemberAssignment: g.decode(m.classic.assignment)})
		}
	}
}

func (c *Coordinator) heartbeatClassic(r *mail.Request, b *kmsg.HeartbeatRequest) {
	e := c.ByName[b.Group]
	_, code := e.classicMember(b.MemberID, textOf(b.InstanceID), b.Generation)
	if code == kafkaNone {
		c.retryGrowth(e)
	}
	if code == kafkaNone && e.classic.phase == classicJoining {
		code = kafkaRebalanceInProgress
	}
	c.reply(r, e, &kmsg.HeartbeatResponse{ErrorCode: code}, nil)
}

// leaveClassic handles LeaveGroup, which tools also use to remove members of non-classic groups.
func (c *Coordinator) leaveClassic(r *mail.Request, b *kmsg.LeaveGroupRequest) {
	e := c.ByName[b.Group]
	if e == nil || len(b.Members) > core.GroupMembersMax {
		c.reply(r, nil, &kmsg.LeaveGroupResponse{ErrorCode: kafkaUnknownMember}, nil)
		return
	}
	response, members := &kmsg.LeaveGroupResponse{}, len(e.Members)
	if b.Version < 3 {
		response.ErrorCode = e.removeKafka(b.MemberID, "")
	}
	for _, m := range b.Members {
		response.Members = append(response.Members, kmsg.LeaveGroupResponseMember{
			MemberID: m.MemberID, InstanceID: m.InstanceID,
			ErrorCode: e.removeKafka(m.MemberID, textOf(m.InstanceID))})
	}
	switch {
	case len(e.Members) == members:
	case e.classic != nil:
		e.rebalance(c.shard().Now)
	default:
		e.reassign(c.shard().Now)
	}
	c.Changed(e)
	c.reply(r, e, response, nil)
}

// removeKafka removes a member; a static one may be named by its instance alone.
func (e *groupState) removeKafka(id, instance string) int16 {
	if m := e.StaticMember(instance); m != nil && id == "" {
		id = m.ID
	}
	m, code := e.kafkaMember(id, instance)
	if code == kafkaNone {
		e.remove(m, e.coordinator.stampMillis())
	} else if e.coordinator.pending.take(id) {
		code = kafkaNone
	}
	return code
}

// sendClassicReplies sends the responses produced by a group change, once that change is durable.
func (e *groupState) sendClassicReplies() {
	if e.classic == nil {
		return
	}
	for _, reply := range e.classic.replies {
		e.coordinator.reply(reply.request, e, reply.response, nil)
	}
	e.classic.replies = nil
}

// failClassicRequests rejects the requests that wait for a rebalance.
func (e *groupState) failClassicRequests(err *proto.Error) {
	if e.classic == nil {
		return
	}
	for _, m := range e.Members {
		e.classic.interrupt(m, kafkaNone)
	}
	for _, reply := range e.classic.replies {
		e.coordinator.shard().Reject(reply.request, err)
	}
	e.classic.replies = nil
}
