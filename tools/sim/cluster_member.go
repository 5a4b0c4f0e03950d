package main

import (
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
)

// A steady member's session outlasts the run, so only abandoning nodes may remove it, once. The other
// members disappear without leaving the group, and soon time out.
const (
	sessionSteadyMs = 300_000
	sessionShortMs  = 1500
)

// groupMember is the membership of one client in a stream or queue group.
type groupMember struct {
	*client
	join    proto.JoinGroupRequest
	epoch   int64 // 0: the member must join
	version int64 // assignment version
	busy    bool
	gone    bool
	// abandons counts the abandon commands for which it has joined again.
	abandons int
	// assigned receives the owner epochs by partition number; 0 means not owned.
	assigned func([]int64)
	topic    *clusterTopic
}

// populate gives a group one steady member and others that come and go. work creates each member's
// workload.
func (c *cluster) populate(t *clusterTopic, kind proto.GroupKind, work func(*groupMember) func()) {
	count := 0
	spawn := func(sessionMs uint32) *groupMember {
		count++
		m := &groupMember{client: c.newClient("member"), topic: t, version: -1,
			join: proto.JoinGroupRequest{Group: t.group(), Kind: kind,
				MemberID:         fmt.Sprint("m", count),
				SessionTimeoutMs: sessionMs, RebalanceTimeoutMs: sessionMs,
				Topics: []string{t.name}}}
		step := work(m)
		c.every(60e6, func() bool {
			m.beat()
			step()
			return !m.gone
		})
		return m
	}
	spawn(sessionSteadyMs)
	c.every(4e9, func() bool {
		if !c.healed {
			m := spawn(sessionShortMs)
			c.after(c.between(200e6, 3e9), m.vanish)
		}
		return !c.healed
	})
}

func (t *clusterTopic) group() string { return "g-" + t.name }

func (m *groupMember) vanish() {
	m.gone = true
	m.after(100e6, m.disconnect) // after its last step
}

func (m *groupMember) beat() {
	if m.busy {
		return
	}
	p := m.coordinator(m.join.Group)
	if p == nil {
		return
	}
	var request proto.Message = &m.join
	if m.epoch != 0 {
		request = &proto.HeartbeatRequest{Group: m.join.Group, MemberID: m.join.MemberID,
			MemberEpoch: m.epoch, Applied: m.version, WaitMs: 400}
	}
	m.busy = true
	p.ask(request, func(answer proto.Message, e *proto.Error) {
		m.busy = false
		switch r := answer.(type) {
		case *proto.JoinGroupResponse:
			m.counts.joins++
			m.epoch = r.MemberEpoch
			m.told(p, &r.Assignment)
		case *proto.HeartbeatResponse:
			m.counts.beats++
			m.told(p, r.Assignment)
		default:
			m.refresh(groupsTopic)
			switch {
			case m.join.SessionTimeoutMs != sessionSteadyMs: // other members continue as zombies
			case e != nil && e.Code == proto.CodeUnknownMember && m.abandons < m.faults.injected.forced:
				m.abandons, m.epoch = m.faults.injected.forced, 0
			default:
				m.unexpected(fmt.Sprintf("by %v, the steady member of %s", p.node, m.join.Group), e)
			}
		}
	})
}

func (m *groupMember) told(p *peer, a *proto.GroupAssignment) {
	if a == nil || a.Version <= m.version {
		return
	}
	m.version = a.Version
	epochs := make([]int64, len(m.topic.partitions))
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			epochs[p.Partition] = p.OwnerEpoch
		}
	}
	m.note(fmt.Sprint(m.join.Group, " ", m.join.MemberID, " has ", epochs), int64(p.node.id),
		a.Version)
	m.assigned(epochs)
}
