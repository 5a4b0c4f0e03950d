package group

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Kafka's consumer protocol (KIP-848) moves partitions the way a stream group does, so its clients
// are ordinary members alongside native ones. Native members report the assignment version that
// they applied, whereas Kafka members list the partitions that they own.

const (
	// Member epochs that a heartbeat uses to join, to leave, or to leave temporarily (static
	// members).
	joinEpoch        = 0
	leaveEpoch       = -1
	staticLeaveEpoch = -2

	// The broker chooses the timing. Unlike a native heartbeat, a Kafka heartbeat cannot be held,
	// because that would block later commits on its connection. Instead, clients send it more often
	// during a rebalance.
	consumerSessionTimeout           = 45 * time.Second
	heartbeatIntervalMillis          = 1000
	rebalanceHeartbeatIntervalMillis = 100
)

// consumerMember is the known state of a Kafka client. It is not stored, because clients resend
// everything to a new coordinator.
type consumerMember struct {
	sent   int64                   // the version of the last assignment that it was sent
	owned  map[topicPartition]bool // partitions it listed or was sent since; nil if unknown
	ranged bool                    // it has asked for the assignor "range"
	limit  core.GroupLimit         // why its last subscription was accepted only in part
}

type topicPartition struct {
	topic  core.TopicID
	number int32
}

// kafkaEpoch maps an epoch to a positive int32.
func kafkaEpoch(epoch int64) int32 { return int32((epoch-1)%math.MaxInt32) + 1 }

// newestEpoch returns the member epoch that a Kafka client is told. In a stream group,
// it rises with each assignment, as in Kafka. A transactional commit then shows which of the member's
// assignments it was made under.
func (e *groupState) newestEpoch(m *Member) int64 {
	if e.Kind == Stream {
		return m.Version
	}
	return m.Epoch
}

// resolveEpoch maps a Kafka client's member epoch back to the group's counter. It returns false
// unless the epoch is from the current membership. An older epoch is valid, because the client may
// not have received the newest one yet.
func (g *Group) resolveEpoch(m *Member, sent int32) (int64, bool) {
	newest := m.Epoch
	if g.Kind == Stream {
		newest = m.Version
	}
	epoch := newest - (int64(kafkaEpoch(newest))-int64(sent)+math.MaxInt32)%math.MaxInt32
	return epoch, sent > 0 && epoch >= m.Epoch
}

// heartbeatConsumer handles ConsumerGroupHeartbeat.
func (c *Coordinator) heartbeatConsumer(r *mail.Request, b *kmsg.ConsumerGroupHeartbeatRequest,
	kind Kind, command *mail.GroupCommand) *proto.Error {
	if b.MemberID == "" && b.MemberEpoch == joinEpoch {
		b.MemberID = command.Kafka.NewMemberID
	}
	if err := validateConsumerHeartbeat(b); err != nil {
		return err
	}
	e := c.ByName[b.Group]
	if b.MemberEpoch == joinEpoch {
		var err *proto.Error
		if kind == Queue {
			err = c.checkListed(b.Group, b.SubscribedTopicNames, command.View)
		} else {
			err = c.checkHeld(b.Group, b.SubscribedTopicNames, textOf(b.SubscribedTopicRegex), command)
		}
		if err != nil {
			return err
		}
		if e, err = c.groupToJoin(b.Group, kind, b.MemberID, textOf(b.InstanceID)); err != nil {
			return err
		}
		if e.Kind != kind {
			return otherProtocol(e)
		}
		if err := e.endClassicProtocol(); err != nil {
			return err
		}
	}
	if e == nil || e.Kind != kind || e.classic != nil {
		c.reply(r, e, consumerError(kafkaUnknownMember, "the group has no such member"), nil)
		return nil
	}
	c.configure(e)
	response := e.heartbeatConsumer(b, command)
	c.Changed(e)
	c.reply(r, e, response, nil)
	return nil
}

func validateConsumerHeartbeat(b *kmsg.ConsumerGroupHeartbeatRequest) *proto.Error {
	switch {
	case core.GroupNameProblem(b.MemberID) != "":
		return proto.CodeInvalidRequest.Errorf("invalid member ID %s: use 1 to %d bytes of UTF-8 without control characters",
			core.Quote(b.MemberID), core.GroupNameBytesMax)
	case b.MemberEpoch == joinEpoch &&
		(b.RebalanceTimeoutMillis <= 0 ||
			b.SubscribedTopicNames == nil && b.SubscribedTopicRegex == nil):
		return proto.CodeInvalidRequest.Errorf("a joining member must specify a rebalance timeout, and either topics or a pattern")
	}
	return validateInstanceID(b.InstanceID)
}

func (e *groupState) heartbeatConsumer(b *kmsg.ConsumerGroupHeartbeatRequest,
	command *mail.GroupCommand) *kmsg.ConsumerGroupHeartbeatResponse {
	c, now := e.coordinator, e.coordinator.shard().Now
	m, code := e.kafkaMember(b.MemberID, textOf(b.InstanceID))
	switch {
	case b.MemberEpoch == joinEpoch:
		if code == kafkaFencedInstance && !e.StaticMember(*b.InstanceID).Away {
			return consumerError(kafkaUnreleasedInstance,
				"another process has already joined with this group.instance.id")
		}
	case code != kafkaNone:
		return consumerError(code, "the group has no such member")
	case b.MemberEpoch == leaveEpoch, b.MemberEpoch == staticLeaveEpoch:
		e.Leave(m, b.MemberEpoch == staticLeaveEpoch, c.stampMillis(), now)
		return &kmsg.ConsumerGroupHeartbeatResponse{MemberID: &b.MemberID,
			MemberEpoch: b.MemberEpoch}
	default:
		if _, ok := e.resolveEpoch(m, b.MemberEpoch); !ok {
			return consumerError(kafkaFencedMemberEpoch,
				"the member epoch does not match the coordinator's")
		}
	}
	// Fields that have not changed are left out; after an error a client sends them all.
	if b.RebalanceTimeoutMillis > 0 || b.SubscribedTopicNames != nil ||
		b.SubscribedTopicRegex != nil {
		var rejection *kmsg.ConsumerGroupHeartbeatResponse
		if m, rejection = e.subscribeConsumer(m, b, command, now); rejection != nil {
			return rejection
		}
	}
	if m.consumer == nil {
		m.consumer = &consumerMember{}
	}
	e.reached = m.consumer.limit
	if e.setAccess(m, command.Readable) {
		e.reassign(now)
	}
	if c.canScanTopics() {
		c.scanBudget -= e.Refresh(command.View, now)
	}
	return e.reconcile(m, b, now)
}

// subscribeConsumer creates a member if m is nil, or else changes its subscription.
func (g *Group) subscribeConsumer(m *Member, b *kmsg.ConsumerGroupHeartbeatRequest,
	command *mail.GroupCommand, now int64) (*Member, *kmsg.ConsumerGroupHeartbeatResponse) {
	j := &JoinParams{ID: b.MemberID, Instance: textOf(b.InstanceID), Client: command.Kafka.Client,
		Host: command.Host, Readable: command.Readable, SessionTimeout: int64(consumerSessionTimeout)}
	state := consumerMember{}
	if m != nil && b.MemberEpoch != joinEpoch {
		j.RebalanceTimeout, j.Names, j.Pattern = m.RebalanceTimeout, namesIn(g.names.list, m.subscription.names), m.subscription.pattern
		if m.consumer != nil {
			state = *m.consumer
		}
	}
	if b.RebalanceTimeoutMillis > 0 {
		j.RebalanceTimeout, state.sent = int64(b.RebalanceTimeoutMillis)*int64(time.Millisecond), 0
	}
	if b.SubscribedTopicNames != nil {
		j.Names, state.limit = b.SubscribedTopicNames, core.GroupLimitNone
	}
	if b.SubscribedTopicRegex != nil {
		j.Pattern = *b.SubscribedTopicRegex
	}
	if _, err := compile(j.Pattern); err != nil {
		return nil, consumerError(kafkaInvalidPattern, err.Error())
	}
	if b.ServerAssignor != nil {
		state.ranged = *b.ServerAssignor == "range"
	}
	// A client that asks for the range assignor expects to get the same partition numbers in every
	// topic. The broker does not guarantee that, so it allows range only with a single topic.
	if state.ranged && (len(j.Names) > 1 || j.Pattern != "") ||
		!slices.Contains([]string{"", "uniform", "range"}, textOf(b.ServerAssignor)) {
		return nil, consumerError(kafkaUnsupportedAssignor,
			"group.remote.assignor must be uniform, or range with a single topic; for other assignors, use group.protocol=classic")
	}
	old := m
	m, err := g.Join(j, command.View, now)
	if err != nil && old != nil {
		// Clients stop at this error, and some send a longer list whenever their pattern matches a new topic.
		// The member therefore keeps reading the topics that it already had.
		j.Names, state.limit = slices.DeleteFunc(slices.Clone(j.Names), func(name string) bool {
			return !old.subscription.lists(findName(&g.names, name, 0))
		}), g.reached
		m, err = g.Join(j, command.View, now)
	}
	if err != nil {
		return nil, consumerError(kafkaGroupMaxSizeReached, err.Error())
	}
	m.consumer = &state
	return m, nil
}

// reconcile frees the partitions that a member released, and sends its assignment if it is new.
func (e *groupState) reconcile(m *Member, b *kmsg.ConsumerGroupHeartbeatRequest,
	now int64) *kmsg.ConsumerGroupHeartbeatResponse {
	state, listed := m.consumer, b.Topics != nil || b.MemberEpoch == joinEpoch
	if listed {
		state.owned = make(map[topicPartition]bool)
		for _, t := range b.Topics {
			for _, number := range t.Partitions {
				if id := (topicPartition{t.TopicID, number}); e.partition(id).Holder == m {
					state.owned[id] = true
				}
			}
		}
	}
	applied := m.Version
	if m.RebalanceDeadline != 0 && e.ownsRevoked(m) {
		applied = -1
	}
	e.Heartbeat(m, applied, now)
	response := &kmsg.ConsumerGroupHeartbeatResponse{MemberID: &b.MemberID,
		MemberEpoch: kafkaEpoch(e.newestEpoch(m)), HeartbeatIntervalMillis: heartbeatIntervalMillis}
	if !e.Stable() {
		response.HeartbeatIntervalMillis = rebalanceHeartbeatIntervalMillis
	}
	if !listed && state.sent == m.Version {
		return response
	}
	assigned := &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
	for _, t := range assignment(e.Group, m).Topics {
		numbers := partitionNumbers(t)
		assigned.Topics = append(assigned.Topics,
			kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: t.TopicID,
				Partitions: numbers})
		for _, number := range numbers {
			if state.owned != nil {
				state.owned[topicPartition{t.TopicID, number}] = true
			}
		}
	}
	if state.sent != m.Version {
		response.Assignment, state.sent = assigned, m.Version
	}
	return response
}

// ownsRevoked reports whether a Kafka client may still be reading a partition that was revoked from it.
func (g *Group) ownsRevoked(m *Member) bool {
	owned := m.consumer.owned
	for _, t := range g.Topics {
		for i := range t.Partitions {
			if revokedFrom(&t.Partitions[i]) == m && (owned == nil || owned[topicPartition{t.ID, int32(i)}]) {
				return true
			}
		}
	}
	return false
}

// partition returns a partition's assignment, which is zero if the group does not read it.
func (g *Group) partition(id topicPartition) Partition {
	if t := g.topic(id.topic); t != nil && id.number >= 0 && int(id.number) < len(t.Partitions) {
		return t.Partitions[id.number]
	}
	return Partition{}
}

// topic returns one of the group's topics, or nil.
func (g *Group) topic(id core.TopicID) *Topic {
	if len(g.Topics) <= linearNamesMax {
		if i := slices.IndexFunc(g.Topics, func(t *Topic) bool { return t.ID == id }); i >= 0 {
			return g.Topics[i]
		}
		return nil
	}
	if g.topicsByID == nil {
		g.topicsByID = make(map[core.TopicID]*Topic, len(g.Topics))
		for _, t := range g.Topics {
			g.topicsByID[t.ID] = t
		}
	}
	return g.topicsByID[id]
}

func partitionNumbers(t proto.AssignedTopic) []int32 {
	numbers := make([]int32, len(t.Partitions))
	for i, p := range t.Partitions {
		numbers[i] = int32(p.Partition)
	}
	return numbers
}

func consumerError(code int16, why string) *kmsg.ConsumerGroupHeartbeatResponse {
	return &kmsg.ConsumerGroupHeartbeatResponse{ErrorCode: code, ErrorMessage: &why}
}
