package group

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Kind determines how members share partitions. The values match the wire protocol.
type Kind uint8

const (
	// Stream: each partition has one owner.
	Stream Kind = 0
	// Queue: members share partitions.
	Queue Kind = 1
)

// Group is one consumer group.
//
// Invariants: members are sorted by ID, and instance IDs are unique. A stream group's partition has
// at most one holder, and a target only if a member subscribes to its topic. A queue group's
// partition has neither, and is shared by subscribers. Issued epochs are at most LastEpoch.
type Group struct {
	Name       string
	Kind       Kind
	LastEpoch  int64 // the counter of all epochs
	Epoch      int64 // epoch of the last rebalance
	EmptySince int64 // wall clock, milliseconds; 0 while there are members
	Members    []*Member
	Topics     []*Topic // subscribed topics that exist, sorted by name

	topicsByID map[core.TopicID]*Topic // nil until a lookup needs it

	// These spare a request from visiting all members or partitions.
	static       map[string]*Member // by instance ID
	membersBytes int                // the total of Member.baseSize
	moving       int                // partitions whose holder is not their target
	// expiresAt is when Expire must run next, or 0. It can be too early, because a heartbeat doesn't update it.
	expiresAt int64

	names         nameTable
	subscriptions []*subscription // those that have members
	// unusedNames and unusedTopics are set if names or Topics may have entries that nobody needs.
	unusedNames, unusedTopics bool
	// wide is set once the record refers to names by index, and until the group is empty. The metadata and
	// assignments of a classic group are then packed.
	wide bool

	// nil unless its members use, or last used, Kafka's classic protocol
	classic       *classic
	shareSettings mail.ShareSettings // for a queue group

	// fetchesClaim is set for a stream group whose native members, past or present, may not be fenced yet.
	// Fetches of offsets then claim their partitions (mixed_group.go).
	fetchesClaim bool
	// hadNativeMember is like fetchesClaim, but is not stored.
	hadNativeMember bool

	deadLetters deadLetterMatching

	// usedTopics has every topic in which the group may have state.
	usedTopics mail.TopicFilter
	// surveyedTopics has the topics that the group has used, or a survey has found, since that survey began.
	surveyedTopics mail.TopicFilter

	// kindGuessed is set for a group that may be a queue group, although its Kind is Stream (survey.go, held.go).
	kindGuessed bool

	// Dirty: the record has changed since the coordinator stored it.
	Dirty bool

	// timesEmptied counts how often the group became empty. It is not stored.
	timesEmptied uint64

	// SizeMax is the limit on Size. The coordinator sets it from its remaining space.
	SizeMax   int
	sizeLimit core.GroupLimit // the reason for SizeMax
	reached   core.GroupLimit // for the coordinator to report
	// AssignmentsMax limits the number of (member, partition) pairs in a queue group. Each
	// partition gets at least one member, even if that exceeds the limit.
	AssignmentsMax int
	// LeftOut counts the new or grown topics that did not fit in the last scan.
	LeftOut int

	catalogEpoch uint64 // epoch of the view that Topics came from; 0 if none
	catalogAt    int64  // monotonic time of that scan
	catalogRoom  int    // bytes available for topics at that scan
	unresolved   bool   // a subscription has not been resolved yet
	scanned      int    // topics checked against patterns in this scan
}

// Topic is a topic whose partitions the group assigns.
type Topic struct {
	ID         core.TopicID
	Name       string
	Partitions []Partition

	listed int // the index of Name in Group.names, or -1
}

// Partition is the assignment state of one partition.
type Partition struct {
	Target *Member // nil if there is no subscriber
	Holder *Member // nil: free
	Epoch  int64   // the holder's owner epoch

	// Workers are the queue group members that share the partition, in no particular order. Each
	// uses its member epoch rather than an owner epoch.
	Workers []*Member
}

// Member is a consumer in a group.
type Member struct {
	ID, Instance, Client, Host string

	Epoch            int64 // the member epoch
	SessionTimeout   int64 // nanoseconds
	RebalanceTimeout int64
	Version          int64 // version of the latest assignment
	Away             bool  // a static member that has left and will come back

	LastHeartbeat int64 // monotonic time of the last heartbeat
	// RebalanceDeadline is the deadline for releasing revoked partitions, after which the member is
	// removed. It is 0 if there are none.
	RebalanceDeadline int64

	classic  *classicMember  // in a classic group
	consumer *consumerMember // for Kafka's consumer protocol
	// claimsItself is set once this coordinator has had a native request from the member.
	claimsItself bool

	access memberAccess
	topics []uint64 // subscription.topics without those that it may not read; valid during a rebalance

	subscription *subscription // nil in a classic group, and after the member is removed

	index    int  // in Group.Members; set by indexMembers
	load     int  // number of partitions assigned; valid during a rebalance
	marked   int  // set by queueAssignor.mark; valid during a rebalance
	quota    int  // the load that it should have; valid during a rebalance
	revoking bool // it holds a partition that must move; valid during a rebalance
}

// Catalog is the metadata view in which a group looks up topics.
type Catalog interface {
	Epoch() uint64
	Level() core.Level
	TopicByName(name string) *core.Topic
	TopicsAfter(name string, each func(*core.Topic) bool)
	QueueGroups(each func(*core.QueueGroup) bool)
}

// New creates an empty group whose epochs start above floor.
func New(name string, kind Kind, floor, wallMillis int64) *Group {
	return &Group{Name: name, Kind: kind, LastEpoch: floor, Epoch: floor, EmptySince: wallMillis,
		Dirty: true, SizeMax: core.GroupRecordBytesMax, AssignmentsMax: core.GroupAssignmentsMax}
}

func (g *Group) nextEpoch() int64 {
	g.LastEpoch++
	g.Dirty = true
	return g.LastEpoch
}

// Member finds a member by its id.
func (g *Group) Member(id string) *Member {
	if i, ok := g.memberIndex(id); ok {
		return g.Members[i]
	}
	return nil
}

func (g *Group) memberIndex(id string) (int, bool) {
	return slices.BinarySearchFunc(g.Members, id, func(m *Member, id string) int {
		return strings.Compare(m.ID, id)
	})
}

func (g *Group) indexMembers() {
	for i, m := range g.Members {
		m.index = i
	}
}

// StaticMember finds the member of an instance.
func (g *Group) StaticMember(instance string) *Member { return g.static[instance] }

func (g *Group) insertMember(m *Member) {
	i, _ := g.memberIndex(m.ID)
	g.Members = slices.Insert(g.Members, i, m)
	g.countMember(m)
}

// countMember must be called for each member that is added to Members.
func (g *Group) countMember(m *Member) {
	g.membersBytes += m.baseSize()
	if m.Instance != "" {
		if g.static == nil {
			g.static = make(map[string]*Member)
		}
		g.static[m.Instance] = m
	}
}

func (g *Group) deleteMember(m *Member) {
	i, ok := g.memberIndex(m.ID)
	core.Assert(ok && g.Members[i] == m, "a member is in its group")
	g.Members = slices.Delete(g.Members, i, i+1)
	g.membersBytes -= m.baseSize()
	delete(g.static, m.Instance)
}

// JoinParams holds the parameters of a join request.
type JoinParams struct {
	ID, Instance, Client, Host       string
	SessionTimeout, RebalanceTimeout int64
	Names                            []string
	Pattern                          string
	Readable                         mail.TopicAccess // nil for all topics
}

// errFull reports a group that has reached its member limit.
var errFull = fmt.Errorf("the group has reached its limit of %d members",
	core.GroupMembersMax)

func compile(pattern string) (*regexp.Regexp, error) {
	if pattern == "" {
		return nil, nil
	}
	anchored := "^(?:" + pattern + ")$"
	if err := core.CheckPattern(anchored); err != nil {
		return nil, fmt.Errorf("pattern %s: %w", core.Quote(pattern), err)
	}
	return regexp.Compile(anchored)
}

// replaceStatic hands a static membership to a new process. The member keeps its partitions, but
// under new epochs, because the old process may still be running.
func (g *Group) replaceStatic(m *Member, j *JoinParams) {
	g.deleteMember(m)
	m.ID, m.consumer = j.ID, nil
	g.insertMember(m)
	m.Epoch = g.nextEpoch()
	m.Version, m.RebalanceDeadline = m.Epoch, 0
	g.eachPartition(func(_ *Topic, p *Partition) {
		if p.Holder == m && p.Target == m {
			p.Epoch = m.Epoch
		}
	})
	g.grantFree(m) // the new process has nothing to release
}

// remove ends a membership. Partitions refer to the member until the caller reassigns them, which it does
// once for any number of members.
func (g *Group) remove(m *Member, wallMillis int64) {
	g.deleteMember(m)
	g.Dirty = true
	g.subscribe(m, nil)
	if g.classic != nil {
		if g.hasAssignment(m) && g.lacking() > 0 {
			g.classic.orphans = append(g.classic.orphans, m.classic.assignment)
		}
		g.classic.removed(m, len(g.Members))
	}
	if len(g.Members) == 0 {
		g.EmptySince = max(1, wallMillis)
		g.timesEmptied++
		g.Topics, g.catalogEpoch, g.unresolved = nil, 0, false
		g.topicsByID, g.names, g.subscriptions, g.wide = nil, nameTable{}, nil, false
		g.static, g.moving, g.expiresAt = nil, 0, 0
	}
}

// Fence removes every member and returns an epoch higher than any issued before.
func (g *Group) Fence(wallMillis int64) int64 {
	for len(g.Members) > 0 {
		g.remove(g.Members[len(g.Members)-1], wallMillis)
	}
	g.EmptySince = max(1, wallMillis)
	g.Epoch = g.nextEpoch()
	return g.Epoch
}

// Heartbeat records that a member is alive and has applied a version of its assignment.
func (g *Group) Heartbeat(m *Member, applied, now int64) {
	m.LastHeartbeat = now
	if m.Away {
		m.Away, g.Dirty = false, true
	}
	if applied != m.Version || m.RebalanceDeadline == 0 {
		return
	}
	m.RebalanceDeadline = 0
	g.grantFree(m)
}

// Deadline returns the first time at which Expire has work, or 0 if there is none.
func (g *Group) Deadline() (at int64) {
	if g.classic != nil {
		at = g.classic.notBefore
	}
	for _, m := range g.Members {
		if !m.awaitsRebalance() {
			at = earlier(at, m.deadline())
		}
	}
	return at
}

func (m *Member) deadline() int64 {
	return earlier(m.LastHeartbeat+m.SessionTimeout, m.RebalanceDeadline)
}

// earlier returns the earlier of two deadlines, where 0 means none.
func earlier(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// ResetTimeouts restarts every member's timeouts after the coordinator itself was paused.
func (g *Group) ResetTimeouts(now int64) {
	for _, m := range g.Members {
		m.LastHeartbeat = now
		if m.RebalanceDeadline != 0 {
			m.RebalanceDeadline = now + m.RebalanceTimeout
		}
	}
}

// Stable reports whether the group is stable, with every partition held by its target.
func (g *Group) Stable() bool {
	return g.moving == 0 && (g.classic == nil || g.classic.phase == classicEmpty || g.classic.phase == classicStable)
}

func (g *Group) eachPartition(visit func(*Topic, *Partition)) {
	for _, t := range g.Topics {
		for i := range t.Partitions {
			visit(t, &t.Partitions[i])
		}
	}
}

// grantFree frees the partitions that were revoked from released, unless that is nil, and grants all free
// partitions to their targets. It counts the remaining moves and marks their holders.
func (g *Group) grantFree(released *Member) {
	epoch := int64(0)
	g.moving = 0
	for _, t := range g.Topics {
		for i := range t.Partitions {
			switch p := &t.Partitions[i]; {
			case p.Holder == p.Target:
			case p.Holder != nil && p.Holder != released:
				p.Holder.revoking = true
				g.moving++
			case p.Target == nil:
				p.Holder, g.Dirty = nil, true
			default:
				if epoch == 0 {
					epoch = g.nextEpoch()
				}
				p.Holder, p.Epoch, p.Target.Version = p.Target, epoch, epoch
			}
		}
	}
}

// check verifies the fields that are updated incrementally.
func (g *Group) check() error {
	static, bytes, moving := map[string]*Member{}, 0, 0
	for _, m := range g.Members {
		if bytes += m.baseSize(); m.Instance != "" {
			static[m.Instance] = m
		}
	}
	g.eachPartition(func(_ *Topic, p *Partition) {
		if p.Holder != p.Target {
			moving++
		}
	})
	if !maps.Equal(static, g.static) || bytes != g.membersBytes || moving != g.moving {
		return fmt.Errorf("group %s counts %d static members, %d bytes and %d moves, but a recount gives %d, %d and %d",
			g.Name, len(g.static), g.membersBytes, g.moving, len(static), bytes, moving)
	}
	if at := g.Deadline(); earlier(g.expiresAt, at) != g.expiresAt {
		return fmt.Errorf("group %s has a deadline at %d, but its timer is set for %d", g.Name, at, g.expiresAt)
	}
	return nil
}
