package group

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// classicProtocolsMax bounds the assignors that a member offers.
const classicProtocolsMax = 32

// pendingIDs holds IDs issued to members that have not joined with them yet, oldest first. On
// overflow, the oldest is dropped and its client requests another.
type pendingIDs []string

const pendingIDsMax = 4 * core.GroupMembersMax

func (p *pendingIDs) add(id string) { *p = append((*p)[max(0, len(*p)+1-pendingIDsMax):], id) }

// take removes an ID and reports whether it was pending.
func (p *pendingIDs) take(id string) bool {
	i := slices.Index(*p, id)
	if i >= 0 {
		*p = slices.Delete(*p, i, i+1)
	}
	return i >= 0
}

// joinClassic handles JoinGroup.
func (c *Coordinator) joinClassic(r *mail.Request, b *kmsg.JoinGroupRequest,
	command *mail.GroupCommand) *proto.Error {
	if err := validateClassicJoin(b); err != nil {
		return err
	}
	if b.MemberID != "" && c.ByName[b.Group] == nil {
		c.reply(r, nil, joinError(b.MemberID, kafkaUnknownMember), nil)
		return nil
	}
	if err := c.checkHeldClassic(b, command); err != nil {
		return err
	}
	e, err := c.groupToJoin(b.Group, Stream, b.MemberID, textOf(b.InstanceID))
	if err != nil {
		return err
	}
	if e.Kind != Stream || e.classic == nil && len(e.Members) > 0 {
		return otherProtocol(e)
	}
	if e.classic == nil {
		e.classic, e.Dirty = &classic{}, true
	}
	c.configure(e)
	request := *r
	if response := e.joinClassic(&request, b, command, &c.pending, c.shard().Now); response != nil {
		e.classic.reply(&request, e.forReactor(response))
	}
	command.Kafka.Release()
	c.Changed(e)
	return nil
}

func validateClassicJoin(b *kmsg.JoinGroupRequest) *proto.Error {
	named := func(name string) bool { return core.GroupNameProblem(name) == "" }
	valid := named(b.ProtocolType) && len(b.Protocols) > 0 &&
		len(b.Protocols) <= classicProtocolsMax
	for i := range b.Protocols {
		valid = valid && named(b.Protocols[i].Name)
	}
	if !valid {
		return proto.CodeGroupKindMismatch.Errorf("a join request must have a protocol type and 1 to %d protocols",
			classicProtocolsMax)
	}
	if err := validateInstanceID(b.InstanceID); err != nil {
		return err
	}
	return validateTimeout("session.timeout.ms", uint32(max(b.SessionTimeoutMillis, 0)),
		sessionTimeoutMin, sessionTimeoutMax)
}

// joinClassic returns the response, or nil if the request waits for the rebalance.
func (g *Group) joinClassic(r *mail.Request, b *kmsg.JoinGroupRequest, command *mail.GroupCommand,
	pending *pendingIDs, now int64) *kmsg.JoinGroupResponse {
	c, m := g.classic, newClassicMember(b, command, now)
	old, code := g.admitClassic(m, b, pending.take(b.MemberID))
	if code != kafkaNone {
		return joinError(b.MemberID, code)
	}
	if b.MemberID == "" && m.Instance == "" && b.Version >= 4 {
		// The client rejoins with this ID, so a lost response leaves no orphaned member.
		pending.add(m.ID)
		return joinError(m.ID, kafkaMemberIDRequired)
	}
	protocolType := c.protocolType // it differs only if the group is empty
	if c.protocolType = b.ProtocolType; !g.fitClassic(m, old, now) {
		c.protocolType, g.wide = protocolType, g.wide && len(g.Members) > 0
		return joinError(b.MemberID, kafkaGroupMaxSizeReached)
	}
	outlined := old != nil && g.isOutlined(old)
	if old != nil && old.ID == m.ID && sameProtocols(old.classic, m.classic) &&
		(c.phase == classicSyncing || c.phase == classicStable && m.ID != c.leader) {
		old.LastHeartbeat = now
		return g.joinResponse(old) // it missed the response
	}
	if delay := command.Kafka.InitialDelay; c.phase == classicEmpty {
		c.leader, c.notBefore = m.ID, now+min(delay, m.RebalanceTimeout)
	}
	g.putClassic(m, old)
	if old != nil && old.ID != m.ID && !outlined && c.phase == classicStable && g.electProtocol() == c.protocol &&
		slices.Equal(g.subscribedTopics(old), g.subscribedTopics(m)) {
		// A static member has returned, and no rebalance is needed. If it is the leader, it must
		// not compute new assignments. A client that does not support SkipAssignment is told that
		// another member is the leader.
		response := g.joinResponse(m)
		if response.SkipAssignment = m.ID == c.leader; response.SkipAssignment && b.Version < 9 {
			response.LeaderID, response.Members = old.ID, nil
		}
		return response
	}
	m.classic.join = r
	g.rebalance(now)
	return nil
}

// newClassicMember returns a member whose metadata still points into the request.
func newClassicMember(b *kmsg.JoinGroupRequest, command *mail.GroupCommand, now int64) *Member {
	m := &Member{ID: b.MemberID, Instance: textOf(b.InstanceID), Client: command.Kafka.Client,
		Host: command.Host, LastHeartbeat: now, classic: &classicMember{},
		SessionTimeout:   int64(b.SessionTimeoutMillis) * int64(time.Millisecond),
		RebalanceTimeout: int64(b.RebalanceTimeoutMillis) * int64(time.Millisecond)}
	m.ID = cmp.Or(m.ID, command.Kafka.NewMemberID)
	if m.RebalanceTimeout <= 0 {
		m.RebalanceTimeout = m.SessionTimeout
	}
	for _, p := range b.Protocols {
		if _, twice := m.classic.metadata(p.Name); !twice {
			m.classic.protocols = append(m.classic.protocols,
				kmsg.JoinGroupRequestProtocol{Name: p.Name, Metadata: p.Metadata})
		}
	}
	return m
}

// admitClassic checks whether m may join, and returns the member that it replaces: itself, or the
// static member's previous process.
func (g *Group) admitClassic(m *Member, b *kmsg.JoinGroupRequest, pending bool) (old *Member,
	code int16) {
	old = g.StaticMember(m.Instance)
	if b.MemberID != "" && (m.Instance != "" || !pending) {
		if old, code = g.kafkaMember(m.ID, m.Instance); code != kafkaNone {
			return nil, code
		}
	}
	supporters, others := g.supporters(old)
	common := func(p kmsg.JoinGroupRequestProtocol) bool { return supporters[p.Name] == others }
	if len(g.Members) > 0 && b.ProtocolType != g.classic.protocolType ||
		!slices.ContainsFunc(m.classic.protocols, common) {
		return nil, kafkaInconsistentProtocol
	}
	if others >= core.GroupMembersMax {
		g.reached = core.GroupLimitMembers
		return nil, kafkaGroupMaxSizeReached
	}
	return old, kafkaNone
}

// putClassic adds m to the group, replacing old unless that is nil.
func (g *Group) putClassic(m, old *Member) {
	c := g.classic
	if old != nil {
		if old.ID == m.ID {
			c.interrupt(old, kafkaRebalanceInProgress)
		} else {
			c.interrupt(old, kafkaFencedInstance)
		}
		if c.leader == old.ID {
			c.leader = m.ID
		}
		m.Version, m.classic.assignment = old.Version, old.classic.assignment
		g.deleteMember(old)
	}
	g.insertMember(m)
	m.Epoch, g.EmptySince = g.nextEpoch(), 0
}

func sameProtocols(a, b *classicMember) bool {
	return slices.EqualFunc(a.protocols, b.protocols,
		func(a, b kmsg.JoinGroupRequestProtocol) bool {
			return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
		})
}

// subscribedTopics returns a consumer's sorted topics under the elected protocol. The rest of its metadata
// changes with every restart.
func (g *Group) subscribedTopics(m *Member) (topics []string) {
	if g.classic.protocolType != consumerProtocolType {
		return nil
	}
	metadata, _ := m.classic.metadata(g.classic.protocol)
	names, _ := cutTopics(g.decode(metadata))
	for _, name := range names {
		topics = append(topics, string(name))
	}
	slices.Sort(topics)
	return topics
}

// joinResponse builds a JoinGroup response. The leader's response lists all members.
func (g *Group) joinResponse(m *Member) *kmsg.JoinGroupResponse {
	c := g.classic
	response := &kmsg.JoinGroupResponse{Generation: c.generation, LeaderID: c.leader,
		MemberID:     m.ID,
		ProtocolType: nullable(c.protocolType), Protocol: nullable(c.protocol)}
	if m.ID != c.leader {
		return response
	}
	for _, each := range g.Members {
		if each != m && g.isOutlined(each) {
			continue
		}
		metadata, _ := each.classic.metadata(c.protocol)
		response.Members = append(response.Members, kmsg.JoinGroupResponseMember{
			MemberID: each.ID, InstanceID: nullable(each.Instance), ProtocolMetadata: metadata})
	}
	return response
}

// forReactor returns the body of a JoinGroup response. The reactor unpacks the metadata of a wide group.
func (g *Group) forReactor(response *kmsg.JoinGroupResponse) any {
	if !g.wide || len(response.Members) == 0 {
		return response
	}
	wide := &mail.WideJoin{Response: response, Bytes: g.fullSize()}
	for i := range response.Members {
		m := &response.Members[i]
		wide.Metadata, m.ProtocolMetadata = append(wide.Metadata, unpacker{m.ProtocolMetadata, g.names.list}), nil
	}
	return wide
}

func joinError(member string, code int16) *kmsg.JoinGroupResponse {
	return &kmsg.JoinGroupResponse{ErrorCode: code, Generation: -1, MemberID: member}
}
