package group

import (
	"fmt"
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

	names         nameTable
	subscriptions []*subscription // those that have members
	// unusedNames and unusedTopics are set if names or Topics may have entries that nobody needs.
	unusedNames, unusedTopics bool
	// wide is set once the record refers to names by index, and until the group is empty. The metadata and
	// assignments of a classic group are then packed.
	wide         bool
	mayStoreWide bool // the feature level allows flagWide

	// nil unless its members use, or last used, Kafka's classic protocol
	classic       *classic
	shareSettings mail.ShareSettings // for a queue group

	// fetchesClaim is set for a stream group that has had a native member, once transactions are in
	// use. Fetches of stable offsets then claim their partitions (mixed_group.go).
	fetchesClaim bool
	// hadNativeMember is set even if transactions are not in use. It is not stored.
	hadNativeMember bool

	deadLetters deadLetterMatching

	// usedTopics has every topic in which the group may have state.
	usedTopics mail.TopicFilter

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

	access memberAccess
	topics []uint64 // subscription.topics without those that it may not read; valid during a rebalance

	subscription *subscription // nil in a classic group

	index  int // in Group.Members; set by indexMembers
	load   int // number of partitions assigned; valid during a rebalance
	marked int // set by queueAssignor.mark; valid during a rebalance
}

// Catalog is the metadata view in which a group looks up topics.
type Catalog interface {
	Epoch() uint64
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
func (g *Group) StaticMember(instance string) *Member {
	if instance == "" {
		return nil
	}
	for _, m := range g.Members {
		if m.Instance == instance {
			return m
		}
	}
	return nil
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
	i, _ := g.memberIndex(m.ID)
	g.Members = slices.Delete(g.Members, i, i+1)
	m.ID, m.consumer = j.ID, nil
	i, _ = g.memberIndex(m.ID)
	g.Members = slices.Insert(g.Members, i, m)
	m.Epoch = g.nextEpoch()
	m.Version = m.Epoch
	g.eachPartition(func(_ *Topic, p *Partition) {
		if p.Holder == m && p.Target == m {
			p.Epoch = m.Epoch
		} else if p.Holder == m { // the new process has nothing to release
			p.Holder = nil
		}
	})
	m.RebalanceDeadline = 0
	g.grantFree()
}

func (g *Group) remove(m *Member, wallMillis int64) {
	i, ok := g.memberIndex(m.ID)
	core.Assert(ok && g.Members[i] == m, "a member is in its group")
	g.Members = slices.Delete(g.Members, i, i+1)
	g.Dirty = true
	g.subscribe(m, nil)
	g.eachPartition(func(_ *Topic, p *Partition) {
		if p.Holder == m {
			p.Holder = nil
		}
		if p.Target == m {
			p.Target = nil
		}
		if i := slices.Index(p.Workers, m); i >= 0 {
			p.Workers = slices.Delete(p.Workers, i, i+1)
		}
	})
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
	}
}

// Fence removes every member and returns an epoch higher than any issued before.
func (g *Group) Fence(wallMillis int64) int64 {
	g.Topics = nil // so that each removal doesn't visit them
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
	g.eachPartition(func(_ *Topic, p *Partition) {
		if p.Holder == m && p.Target != m {
			p.Holder, g.Dirty = nil, true
		}
	})
	g.grantFree()
}

// Deadline returns when Expire should run next, or false if there is no deadline.
func (g *Group) Deadline() (at int64, ok bool) {
	if g.classic != nil && g.classic.notBefore != 0 {
		at, ok = g.classic.notBefore, true
	}
	for _, m := range g.Members {
		if m.awaitsRebalance() {
			continue
		}
		by := m.LastHeartbeat + m.SessionTimeout
		if m.RebalanceDeadline != 0 {
			by = min(by, m.RebalanceDeadline)
		}
		if !ok || by < at {
			at, ok = by, true
		}
	}
	return at, ok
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
	settled := g.classic == nil || g.classic.phase == classicEmpty ||
		g.classic.phase == classicStable
	g.eachPartition(func(_ *Topic, p *Partition) { settled = settled && p.Holder == p.Target })
	return settled
}

func (g *Group) eachPartition(visit func(*Topic, *Partition)) {
	for _, t := range g.Topics {
		for i := range t.Partitions {
			visit(t, &t.Partitions[i])
		}
	}
}

// grantFree assigns free partitions to their targets.
func (g *Group) grantFree() {
	var given map[*Member]bool
	epoch := int64(0)
	g.eachPartition(func(_ *Topic, p *Partition) {
		if p.Holder != nil || p.Target == nil {
			return
		}
		if given == nil {
			given, epoch = make(map[*Member]bool), g.nextEpoch()
		}
		p.Holder, p.Epoch = p.Target, epoch
		given[p.Target] = true
	})
	for m := range given { // all get the same version, so map order does not matter
		m.Version = epoch
	}
}
