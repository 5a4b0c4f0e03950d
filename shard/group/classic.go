package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/ring/mail"
)

// classic is the extra state of a stream group that uses Kafka's classic protocol. The broker
// assigns nothing, and Group.Topics is empty. One member, the leader, computes the assignments,
// which are opaque bytes here.
//
//	empty ── join ──> joining ── all have joined ──> syncing ── the leader assigns ──> stable
//	                     ^───────── a member joins, leaves or resubscribes ──────────────┘
//
// Invariants: the phase is classicEmpty exactly while there are no members; all members support a
// common protocol; a member's RebalanceDeadline is set while the rebalance waits for its JoinGroup
// or SyncGroup.
type classic struct {
	phase        classicPhase
	generation   int32
	protocolType string // "consumer", "connect", ...
	protocol     string // the assignor of this generation
	leader       string // a member's id

	notBefore int64          // monotonic; the first rebalance waits for more members until then
	replies   []classicReply // for the coordinator to send

	outline   bool  // the record omits the metadata and assignments
	memoryMax int   // the limit that the broker's memory puts on Group.fullSize
	lacks     int   // the growth for the leader's last assignments, if they did not fit
	retryAt   int64 // monotonic; when to check for the room that the group lacks, or 0
	// orphans are the assignments of members that left while the group lacked room. They are not stored.
	orphans [][]byte
}

// classicPhase is stored: numbers are never reused.
type classicPhase uint8

const (
	classicEmpty classicPhase = iota
	classicJoining
	classicSyncing
	classicStable
)

// classicMember is the extra state of a member of a classic group.
type classicMember struct {
	protocols  []kmsg.JoinGroupRequestProtocol // in its order of preference
	assignment []byte                          // during a rebalance, the previous one
	lacks      int                             // the growth for its last metadata, if that did not fit

	// The JoinGroup or SyncGroup that is waiting for the other members. The client sends no
	// heartbeats meanwhile, so its session does not expire.
	join, sync *mail.Request
}

type classicReply struct {
	request  *mail.Request
	response any // a kmsg response or a *mail.WideJoin
}

// awaitsRebalance reports whether a classic member is waiting for the rebalance.
func (m *Member) awaitsRebalance() bool {
	return m.classic != nil && (m.classic.join != nil || m.classic.sync != nil)
}

// metadata returns the member's metadata for a protocol, or false if it does not support it.
func (m *classicMember) metadata(protocol string) ([]byte, bool) {
	for i := range m.protocols {
		if m.protocols[i].Name == protocol {
			return m.protocols[i].Metadata, true
		}
	}
	return nil, false
}

func (c *classic) reply(r *mail.Request, response any) {
	c.replies = append(c.replies, classicReply{r, response})
}

// interrupt fails a member's pending request.
func (c *classic) interrupt(m *Member, code int16) {
	if r := m.classic.join; r != nil {
		c.reply(r, joinError(m.ID, code))
	}
	if r := m.classic.sync; r != nil {
		c.reply(r, &kmsg.SyncGroupResponse{ErrorCode: code})
	}
	m.classic.join, m.classic.sync = nil, nil
}

// removed updates the state after a member's removal. left is the number of remaining members.
func (c *classic) removed(m *Member, left int) {
	c.interrupt(m, kafkaUnknownMember)
	if left == 0 {
		c.phase, c.protocol, c.leader, c.notBefore = classicEmpty, "", "", 0
		c.outline, c.lacks, c.orphans = false, 0, nil
		c.nextGeneration()
	}
}

func (c *classic) nextGeneration() { c.generation = max(1, c.generation+1) }

// rebalance makes all members rejoin, and starts the next generation once they have.
func (g *Group) rebalance(now int64) {
	c := g.classic
	if len(g.Members) == 0 {
		return
	}
	if c.phase != classicJoining {
		c.phase, g.Dirty = classicJoining, true
		deadline := now + g.rebalanceTimeout()
		for _, m := range g.Members {
			if m.classic.sync != nil {
				c.interrupt(m, kafkaRebalanceInProgress)
				m.LastHeartbeat = now
			}
			if m.classic.join == nil {
				m.RebalanceDeadline = deadline
			}
		}
	}
	if now >= c.notBefore {
		c.notBefore = 0
	}
	awaited := func(m *Member) bool { return m.RebalanceDeadline != 0 }
	first := slices.IndexFunc(g.Members, (*Member).awaitsRebalance)
	if c.notBefore != 0 || first < 0 || slices.ContainsFunc(g.Members, awaited) {
		return
	}
	if leader := g.Member(c.leader); leader == nil || !leader.awaitsRebalance() {
		c.leader = g.Members[first].ID
	}
	g.beginGeneration(now)
}

// beginGeneration starts a generation and responds to the members that joined.
func (g *Group) beginGeneration(now int64) {
	c := g.classic
	if g.wide {
		g.dropUnusedPackedNames()
	}
	c.nextGeneration()
	c.phase, c.protocol, g.Epoch = classicSyncing, g.electProtocol(), g.nextEpoch()
	deadline := now + g.rebalanceTimeout()
	for _, m := range g.Members {
		m.Version, m.RebalanceDeadline = g.Epoch, deadline
		if r := m.classic.join; r != nil {
			m.classic.join, m.LastHeartbeat = nil, now
			c.reply(r, g.forReactor(g.joinResponse(m)))
		}
	}
}

func (g *Group) rebalanceTimeout() (longest int64) {
	for _, m := range g.Members {
		longest = max(longest, m.RebalanceTimeout)
	}
	return longest
}

// supporters counts the members that support each protocol, excluding one member.
func (g *Group) supporters(without *Member) (counts map[string]int, members int) {
	counts = make(map[string]int)
	for _, m := range g.Members {
		if m != without {
			members++
			for i := range m.classic.protocols {
				counts[m.classic.protocols[i].Name]++
			}
		}
	}
	return counts, members
}

// electProtocol returns the protocol that most members prefer among those that all support.
func (g *Group) electProtocol() (elected string) {
	supporters, all := g.supporters(nil)
	votes := make(map[string]int)
	for _, m := range g.Members {
		for i := range m.classic.protocols {
			if name := m.classic.protocols[i].Name; supporters[name] == all {
				if votes[name]++; votes[name] > votes[elected] {
					elected = name
				}
				break
			}
		}
	}
	return elected
}

// expireClassic removes members that timed out or missed the rebalance deadline. A static member
// that is late to join stays in the group, and the rebalance continues without it.
func (g *Group) expireClassic(wallMillis, now int64) (gone []*Member) {
	joining := g.classic.phase == classicJoining
	for _, m := range g.Members {
		switch late := m.RebalanceDeadline != 0 && now >= m.RebalanceDeadline; {
		case m.awaitsRebalance():
		case now-m.LastHeartbeat >= m.SessionTimeout, late && (m.Instance == "" || !joining):
			gone = append(gone, m)
		case late:
			m.RebalanceDeadline = 0
		}
	}
	for _, m := range gone {
		g.remove(m, wallMillis)
	}
	if joining || len(gone) > 0 {
		g.rebalance(now)
	}
	return gone
}
