package client

import (
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	kafkaSessionMs   = 6000
	KafkaRebalanceMs = 2000
	// kafkaJoinTime is how long a consumer waits for the responses that end a rebalance.
	kafkaJoinTime = (kafkaSessionMs + KafkaRebalanceMs) * 1e6
)

// kafkaGroup is what the clients know of a group that uses Kafka's classic protocol.
type kafkaGroup struct {
	*Cluster
	topic      *Topic
	partitions []*kafkaOffsets
	assigned   map[string]string // by generation and member, as the group's leader sent it
	leaders    map[int32]string  // by generation
}

// kafkaOffsets is a group's commits in one partition. A Kafka consumer may commit a lower offset
// than before, so the commits are checked like the writes to a register.
type kafkaOffsets struct {
	*StreamGroup
	commits []*kafkaCommit // a commit's metadata is its index
	floor   int64          // when the newest acknowledged commit was sent; 0: there is none
}

type kafkaCommit struct{ offset, ackedAt int64 }

func (c *Cluster) NewKafkaGroup(t *Topic) {
	g := &kafkaGroup{Cluster: c, topic: t, assigned: map[string]string{},
		leaders: map[int32]string{}}
	for _, h := range t.Partitions {
		o := &kafkaOffsets{StreamGroup: &StreamGroup{History: h, Committed: -1}}
		g.partitions, c.Streams = append(g.partitions, o), append(c.Streams, o.StreamGroup)
	}
	for range 1 + c.Random.IntN(3) {
		m := &kafkaMember{Client: c.NewClient("Kafka consumer"), group: g, conns: KafkaConns{}}
		c.After(c.Between(0, 2e9), func() { c.Every(100e6, m.step) })
	}
	tool, conns := c.NewClient("Kafka tool"), KafkaConns{}
	c.Every(200e6, func() bool {
		if conn := conns.To(tool.AnyNode()); conn != nil && len(conn.Pending) == 0 {
			g.fetchOffsets(conn, c.Chance(2), func([]int64, int16) {})
		}
		return true
	})
}

// fetchOffsets gets the committed offsets, and checks that none of them is stale. done gets nil
// after a failure.
func (g *kafkaGroup) fetchOffsets(conn *KafkaConn, allTopics bool, done func([]int64, int16)) {
	m := &kmsg.OffsetFetchRequest{Version: 7, Group: g.topic.Group()}
	wanted := kmsg.OffsetFetchRequestTopic{Topic: g.topic.Name}
	var floors []int64
	for i, o := range g.partitions {
		wanted.Partitions, floors = append(wanted.Partitions, int32(i)), append(floors, o.floor)
	}
	if !allTopics {
		m.Topics = append(m.Topics, wanted)
	}
	conn.Request(m, RequestTime, func(m kmsg.Response) {
		r, ok := m.(*kmsg.OffsetFetchResponse)
		if !ok {
			done(nil, KafkaTimedOut)
			return
		}
		if r.ErrorCode != 0 {
			done(nil, r.ErrorCode)
			return
		}
		found := make([]*kmsg.OffsetFetchResponseTopicPartition, len(floors))
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				found[p.Partition] = &p
			}
		}
		offsets := make([]int64, len(floors))
		for i, p := range found {
			offsets[i] = g.partitions[i].check(p, floors[i])
		}
		done(offsets, 0)
	})
}

// check verifies a fetched offset, and returns where a consumer starts. floor is that of the moment
// when the request was sent.
func (o *kafkaOffsets) check(p *kmsg.OffsetFetchResponseTopicPartition, floor int64) int64 {
	if p == nil || p.Offset < 0 {
		if floor != 0 {
			o.Fail("lost commit: the Kafka group has no offset, but a commit was acknowledged")
		}
		return 0
	}
	i, err := strconv.Atoi(*p.Metadata)
	switch {
	case err != nil || i >= len(o.commits) || o.commits[i].offset != p.Offset:
		o.Fail("the Kafka group is at %d (%q), which no consumer committed", p.Offset, *p.Metadata)
	case o.commits[i].ackedAt != 0 && o.commits[i].ackedAt < floor:
		o.Fail("stale read: the Kafka group is at %d by commit %d, but a later commit was acknowledged",
			p.Offset, i)
	default:
		o.Committed = max(o.Committed, p.Offset)
	}
	return p.Offset
}

// kafkaMember is a consumer of a kafkaGroup. It has one request with the coordinator at a time.
type kafkaMember struct {
	*Client
	group *kafkaGroup
	conns KafkaConns // to coordinators
	busy  bool

	id         string
	generation int32 // 0: it has to join
	assignment string
	owned      []*kafkaOwned // nil until it has fetched the offsets
}

type kafkaOwned struct {
	*Consumer
	conns     KafkaConns
	offsets   *kafkaOffsets
	committed int64
}

func (m *kafkaMember) step() bool {
	for _, o := range m.owned {
		o.fetchKafka(o.Consumer, []*Consumer{o.Consumer}, o.conns, 1)
	}
	if m.busy {
		return true
	}
	name := m.group.topic.Group()
	conn := m.conns.To(m.Coordinator(name))
	if m.busy = conn != nil; conn == nil {
		return true
	}
	for _, o := range m.owned {
		if o.Next > o.committed {
			m.commit(conn, o)
			return true
		}
	}
	switch {
	case len(m.Leaders[GroupsTopic]) == 0: // the first FindCoordinator creates that topic
		conn.Request(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: name}, RequestTime,
			func(kmsg.Response) { m.responded(KafkaNoCoordinator) })
	case m.generation == 0 || !m.Healed && m.Chance(30):
		m.join(conn)
	case m.owned == nil:
		m.group.fetchOffsets(conn, false, m.start)
	default:
		conn.Request(&kmsg.HeartbeatRequest{Version: 4, Group: name, Generation: m.generation,
			MemberID: m.id}, RequestTime, func(r kmsg.Response) {
			if m.Count(CountBeats); r == nil {
				m.responded(KafkaTimedOut)
			} else {
				m.responded(r.(*kmsg.HeartbeatResponse).ErrorCode)
			}
		})
	}
	return true
}

// responded completes a request, handles its error code, and reports whether it succeeded.
func (m *kafkaMember) responded(code int16) bool {
	m.busy = false
	switch code {
	case 0:
	case KafkaUnknownMember:
		m.id, m.generation, m.owned = "", 0, nil
	case KafkaIllegalGeneration, KafkaRebalancing, kafkaMemberIDRequired:
		m.generation, m.owned = 0, nil
	default:
		m.HandleError(m.group.topic.Partitions[0], "a Kafka consumer", NativeError(code))
	}
	return code == 0
}

func (m *kafkaMember) join(conn *KafkaConn) {
	g := m.group
	m.generation, m.owned = 0, nil
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{g.topic.Name}}
	conn.Request(&kmsg.JoinGroupRequest{Version: 7, Group: g.topic.Group(), MemberID: m.id,
		SessionTimeoutMillis: kafkaSessionMs, RebalanceTimeoutMillis: KafkaRebalanceMs,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "roundrobin",
			Metadata: subscription.AppendTo(nil)}}}, kafkaJoinTime, func(response kmsg.Response) {
		r, ok := response.(*kmsg.JoinGroupResponse)
		if !ok {
			m.responded(KafkaTimedOut)
			return
		}
		if r.ErrorCode == 0 || r.ErrorCode == kafkaMemberIDRequired {
			m.id = r.MemberID
		}
		if m.responded(r.ErrorCode) {
			m.sync(conn, r)
		}
	})
}

// sync gets the member's assignment: one digit for each of its partitions.
func (m *kafkaMember) sync(conn *KafkaConn, joined *kmsg.JoinGroupResponse) {
	g, generation := m.group, joined.Generation
	key := func(member string) string { return fmt.Sprint(generation, " ", member) }
	request := &kmsg.SyncGroupRequest{Version: 4, Group: g.topic.Group(), Generation: generation,
		MemberID: m.id}
	for i, member := range joined.Members {
		assignment := ""
		for p := i; p < len(g.partitions); p += len(joined.Members) {
			assignment += strconv.Itoa(p)
		}
		g.assigned[key(member.MemberID)] = assignment
		request.GroupAssignment = append(request.GroupAssignment,
			kmsg.SyncGroupRequestGroupAssignment{MemberID: member.MemberID,
				MemberAssignment: []byte(assignment)})
	}
	m.busy = true
	conn.Request(request, kafkaJoinTime, func(response kmsg.Response) {
		r, ok := response.(*kmsg.SyncGroupResponse)
		if !ok {
			m.responded(KafkaTimedOut)
			return
		}
		if !m.responded(r.ErrorCode) {
			return
		}
		m.Count(CountJoins)
		m.generation, m.assignment = generation, string(r.MemberAssignment)
		m.Note("Kafka consumer "+m.id+" has partitions "+m.assignment, int64(generation))
		if sent, ok := g.assigned[key(m.id)]; !ok || sent != m.assignment {
			m.Fail("%s gets partitions %q in generation %d, but its leader assigned %q", m.id,
				m.assignment, generation, sent)
		}
		if leader, ok := g.leaders[generation]; ok && leader != joined.LeaderID {
			m.Fail("generation %d has two leaders: %s and %s", generation, leader, joined.LeaderID)
		}
		g.leaders[generation] = joined.LeaderID
	})
}

// start begins to read the assigned partitions at their committed offsets.
func (m *kafkaMember) start(offsets []int64, code int16) {
	if !m.responded(code) {
		return
	}
	m.owned = []*kafkaOwned{}
	for _, digit := range m.assignment {
		o := &kafkaOwned{offsets: m.group.partitions[digit-'0'], conns: KafkaConns{},
			committed: offsets[digit-'0']}
		o.Consumer = m.newConsumerOn(o.offsets.History)
		o.Next = o.committed
		m.owned = append(m.owned, o)
	}
}

func (m *kafkaMember) commit(conn *KafkaConn, o *kafkaOwned) {
	offsets, generation, sentAt := o.offsets, m.generation, m.Clock.Elapsed
	c, fence := &kafkaCommit{offset: o.Next}, offsets.fence
	partition := kmsg.OffsetCommitRequestTopicPartition{Partition: int32(offsets.Number),
		Offset: c.offset, LeaderEpoch: o.Epoch, Metadata: new(strconv.Itoa(len(offsets.commits)))}
	offsets.commits = append(offsets.commits, c)
	conn.Request(&kmsg.OffsetCommitRequest{Version: 8, Group: m.group.topic.Group(),
		Generation: generation, MemberID: m.id, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: m.group.topic.Name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{
				partition}}}}, RequestTime, func(response kmsg.Response) {
		code := int16(KafkaTimedOut)
		if r, ok := response.(*kmsg.OffsetCommitResponse); ok {
			code = r.Topics[0].Partitions[0].ErrorCode
		}
		if !m.responded(code) {
			return
		}
		m.Count(CountKafkaCommits)
		m.Note("Kafka commit "+*partition.Metadata, int64(offsets.Number), c.offset, int64(generation))
		if int64(generation) < fence {
			offsets.Fail("generation %d commits %d, although generation %d had committed before",
				generation, c.offset, fence)
		}
		c.ackedAt, o.committed = m.Clock.Elapsed, c.offset
		offsets.floor, offsets.fence = max(offsets.floor, sentAt), max(offsets.fence, int64(generation))
		offsets.Committed = max(offsets.Committed, c.offset)
	})
}
