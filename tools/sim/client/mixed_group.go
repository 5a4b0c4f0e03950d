package client

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// NewMixedGroup starts a group of SDK consumers, a Kafka consumer that comes and goes, and a lag tool. All
// consumers keep committing the partitions that they have lost. No such commit may succeed once the partition's
// next owner has fetched its offset.
func (c *Cluster) NewMixedGroup(t *Topic) {
	partitions := c.NewStreamGroup(t)
	var all []int32
	for _, g := range partitions {
		g.rewinds, all = true, append(all, int32(g.Number))
	}
	m := &mixedMember{Client: c.NewClient("Kafka consumer"), topic: t, partitions: partitions, conns: KafkaConns{},
		owned: make([]*mixedOwned, len(partitions)), stable: c.Chance(3)}
	c.Every(40e6, m.step)

	// The group stops making progress if the tool fences a running consumer.
	tool, conns := c.NewClient("Kafka tool"), KafkaConns{}
	c.Every(700e6, func() bool {
		if conn := conns.To(tool.Coordinator(t.Group())); conn != nil && len(conn.Pending) == 0 {
			conn.Request(offsetFetch(t, c.Chance(3), all...), RequestTime, func(kmsg.Response) {})
		}
		return true
	})
}

func offsetFetch(t *Topic, stable bool, partitions ...int32) *kmsg.OffsetFetchRequest {
	return &kmsg.OffsetFetchRequest{Version: 7, Group: t.Group(), RequireStable: stable,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: t.Name, Partitions: partitions}}}
}

// mixedMember is a consumer that uses Kafka's consumer protocol. It follows each fetch or commit with a heartbeat.
type mixedMember struct {
	*Client
	topic      *Topic
	partitions []*StreamGroup
	stable     bool       // it sets RequireStable
	conns      KafkaConns // to coordinators
	last       *KafkaConn // of the last heartbeat, if that succeeded and no other request has followed
	busy       bool

	epoch  int32         // 0: it has to join
	joinAt int64         // when it returns after leaving
	owned  []*mixedOwned // by partition; nil until it is first assigned

	// ifUnchanged runs if the next heartbeat on the same connection shows that the assignment has not changed
	// since before the last request.
	ifUnchanged func()
	askedOn     *KafkaConn
}

type mixedOwned struct {
	*Consumer // nil until the offset is fetched
	group     *StreamGroup
	conns     KafkaConns
	revoked   bool
	committed int64
	// successors is a lower bound on the owner epochs of later SDK consumers.
	successors int64
}

const (
	mixedMemberID          = "kafka"
	kafkaFencedMemberEpoch = 110
)

func (m *mixedMember) step() bool {
	for _, o := range m.owned {
		if o != nil && o.Consumer != nil && !o.revoked {
			o.fetchKafka(o.Consumer, []*Consumer{o.Consumer}, o.conns, 1)
		}
	}
	conn := m.conns.To(m.Coordinator(m.topic.Group()))
	if m.busy || conn == nil || !m.Healed && m.Clock.Elapsed < m.joinAt {
		return true
	}
	m.busy = true
	switch o := world.Pick(m.World, m.owned...); {
	case o == nil || conn != m.last:
		m.heartbeat(conn)
	case o.Consumer == nil && !o.revoked:
		m.fetchOffset(conn, o)
	case o.Consumer != nil && (o.revoked || o.Next > o.committed) && (m.Healed || m.Chance(5)):
		m.commit(conn, o)
	default:
		m.heartbeat(conn)
	}
	m.last = nil
	return true
}

func (m *mixedMember) heartbeat(conn *KafkaConn) {
	owned := kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.topic.ID}
	for i, o := range m.owned {
		if o != nil && !o.revoked {
			owned.Partitions = append(owned.Partitions, int32(i))
		}
	}
	request := &kmsg.ConsumerGroupHeartbeatRequest{Group: m.topic.Group(), MemberID: mixedMemberID, MemberEpoch: m.epoch,
		RebalanceTimeoutMillis: KafkaRebalanceMs, SubscribedTopicNames: []string{m.topic.Name},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{owned}}
	if m.epoch != 0 && !m.Healed && m.Chance(25) {
		request.MemberEpoch, m.epoch, m.joinAt = -1, 0, m.Clock.Elapsed+m.Between(0, 1e9)
		m.assign(nil)
	}
	check := m.ifUnchanged
	m.ifUnchanged = nil
	conn.Request(request, RequestTime, func(response kmsg.Response) {
		m.busy = false
		switch r, _ := response.(*kmsg.ConsumerGroupHeartbeatResponse); {
		case r == nil:
			m.Refresh(GroupsTopic)
		case r.ErrorCode == KafkaUnknownMember || r.ErrorCode == kafkaFencedMemberEpoch:
			m.epoch = 0
			m.assign(nil)
		case r.ErrorCode != 0:
			m.Refresh(GroupsTopic)
			m.Unexpected("a Kafka consumer of a mixed group", NativeError(r.ErrorCode))
		case r.MemberEpoch == m.epoch:
			if m.last = conn; check != nil && conn == m.askedOn {
				check()
			}
		case r.MemberEpoch > 0:
			m.epoch = r.MemberEpoch
			var numbers []int32
			for _, t := range r.Assignment.Topics {
				numbers = t.Partitions
			}
			m.assign(numbers)
		}
	})
}

// assign starts over with a new assignment, because the member may have missed one in between.
func (m *mixedMember) assign(numbers []int32) {
	for i, g := range m.partitions {
		if slices.Contains(numbers, int32(i)) {
			m.owned[i] = &mixedOwned{group: g, conns: KafkaConns{}}
		} else if m.owned[i] != nil {
			m.owned[i].revoked = true
		}
	}
}

func (m *mixedMember) fetchOffset(conn *KafkaConn, o *mixedOwned) {
	g := o.group
	fence := slices.Max(slices.AppendSeq([]int64{-1}, maps.Keys(g.Owners))) + 1
	conn.Request(offsetFetch(m.topic, m.stable, int32(g.Number)), RequestTime, func(response kmsg.Response) {
		m.busy = false
		r, ok := response.(*kmsg.OffsetFetchResponse)
		if !ok || r.ErrorCode != 0 || r.Topics[0].Partitions[0].ErrorCode != 0 {
			return
		}
		offset := r.Topics[0].Partitions[0].Offset
		m.askedOn, m.ifUnchanged = conn, func() {
			if fence > g.fence {
				m.Count(CountKafkaTakeovers)
			}
			m.Note("Kafka takeover", int64(g.Number), fence, offset)
			g.fence, g.Committed = max(g.fence, fence), max(g.Committed, offset)
			o.Consumer, o.successors = m.newConsumerOn(g.History), g.fence+1
			o.Next, o.committed = max(0, offset), max(0, offset)
		}
	})
}

func (m *mixedMember) commit(conn *KafkaConn, o *mixedOwned) {
	g, offset := o.group, o.Next
	replaced := o.revoked && g.fence >= o.successors
	if g.Tried[offset] = true; replaced {
		m.owned[g.Number] = nil
	}
	conn.Request(&kmsg.OffsetCommitRequest{Version: 9, Group: m.topic.Group(), Generation: m.epoch, MemberID: mixedMemberID,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: m.topic.Name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{
			Partition: int32(g.Number), Offset: offset, LeaderEpoch: o.Epoch}}}}}, RequestTime, func(response kmsg.Response) {
		m.busy = false
		if r, ok := response.(*kmsg.OffsetCommitResponse); !ok || r.Topics[0].Partitions[0].ErrorCode != 0 {
			return
		}
		o.committed, g.Committed = offset, max(g.Committed, offset)
		if replaced {
			m.askedOn, m.ifUnchanged = conn, func() {
				g.Fail("the Kafka consumer commits %d, although an SDK consumer had taken over", offset)
			}
		}
	})
}
