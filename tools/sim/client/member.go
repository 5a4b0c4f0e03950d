package client

import (
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// A steady member's session outlasts the run, so only abandoning nodes may remove it, once. The other
// members disappear without leaving the group, and soon time out.
const (
	SessionSteadyMs = 300_000
	SessionShortMs  = 1500
)

// GroupMember is the membership of one client in a stream or queue group.
type GroupMember struct {
	*Client
	Join    proto.JoinGroupRequest
	Epoch   int64 // 0: the member must join
	Version int64 // assignment version
	Busy    bool
	gone    bool
	// abandons counts the abandon commands for which it has joined again.
	abandons int
	// Assigned receives the owner epochs by partition number; 0 means not owned.
	Assigned func([]int64)
	Topic    *Topic
}

// populate gives a group one steady member and others that come and go. work creates each member's
// workload.
func (c *Cluster) populate(t *Topic, kind proto.GroupKind, work func(*GroupMember) func()) {
	count := 0
	spawn := func(sessionMs uint32) *GroupMember {
		count++
		m := &GroupMember{Client: c.NewClient("member"), Topic: t, Version: -1,
			Join: proto.JoinGroupRequest{Group: t.Group(), Kind: kind,
				MemberID:         fmt.Sprint("m", count),
				SessionTimeoutMs: sessionMs, RebalanceTimeoutMs: sessionMs,
				Topics: []string{t.Name}}}
		step := work(m)
		c.Every(60e6, func() bool {
			m.Beat()
			step()
			return !m.gone
		})
		return m
	}
	spawn(SessionSteadyMs)
	c.Every(4e9, func() bool {
		if !c.Healed {
			m := spawn(SessionShortMs)
			c.After(c.Between(200e6, 3e9), m.vanish)
		}
		return !c.Healed
	})
}

func (t *Topic) Group() string { return "g-" + t.Name }

func (m *GroupMember) vanish() {
	m.gone = true
	m.After(100e6, m.Disconnect) // after its last step
}

func (m *GroupMember) Beat() {
	if m.Busy {
		return
	}
	p := m.Coordinator(m.Join.Group)
	if p == nil {
		return
	}
	var request proto.Message = &m.Join
	if m.Epoch != 0 {
		request = &proto.HeartbeatRequest{Group: m.Join.Group, MemberID: m.Join.MemberID,
			MemberEpoch: m.Epoch, Applied: m.Version, WaitMs: 400}
	}
	m.Busy = true
	p.Request(request, func(response proto.Message, e *proto.Error) {
		m.Busy = false
		switch r := response.(type) {
		case *proto.JoinGroupResponse:
			m.Count(CountJoins)
			m.Epoch = r.MemberEpoch
			m.applyAssignment(p, &r.Assignment)
		case *proto.HeartbeatResponse:
			m.Count(CountBeats)
			m.applyAssignment(p, r.Assignment)
		default:
			m.Refresh(GroupsTopic)
			switch {
			case m.Join.SessionTimeoutMs != SessionSteadyMs: // other members continue as zombies
			case e != nil && e.Code == proto.CodeUnknownMember && m.abandons < m.Counts[world.CountForced]:
				m.abandons, m.Epoch = m.Counts[world.CountForced], 0
			default:
				m.Unexpected(fmt.Sprintf("by %v, the steady member of %s", p.Node, m.Join.Group), e)
			}
		}
	})
}

func (m *GroupMember) applyAssignment(p *Conn, a *proto.GroupAssignment) {
	if a == nil || a.Version <= m.Version {
		return
	}
	m.Version = a.Version
	epochs := make([]int64, len(m.Topic.Partitions))
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			epochs[p.Partition] = p.OwnerEpoch
		}
	}
	m.Note(fmt.Sprint(m.Join.Group, " ", m.Join.MemberID, " has ", epochs), int64(p.Node.ID),
		a.Version)
	m.Assigned(epochs)
}
