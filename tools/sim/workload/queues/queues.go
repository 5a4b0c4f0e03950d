// Package queues checks queue groups on a single node.
package queues

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
)

// Run are queue groups on a ledger's topics. Their members use one connection each, so that the
// checks know when a lease is certainly valid.
type Run struct {
	*client.Ledger
	all         []*queueGroup
	deadLetters *client.Topic // the dead-letter topic; not in the ledger, since the broker writes it
	expiring    bool          // the broker may drop a group whenever it is empty
}

// queueGroup is the clients' view of a queue group.
type queueGroup struct {
	world      *Run
	name       string
	names      []string // topics that its members subscribe to
	members    []*queueMember
	spawned    int
	deleting   bool   // no new members join
	created    bool   // a member has joined since the last deletion
	problem    string // why it has not converged after healing
	conn       *client.Conn
	poison     int64 // one in this many records is never acked
	partitions []*partitionState
	byLog      map[*client.LedgerLog]*partitionState
	// The partitions that a member has asked to lease from, even if it got no record.
	asked map[*client.LedgerLog]bool
}

func New(l *client.Ledger, expiring bool) *Run { return &Run{Ledger: l, expiring: expiring} }

// Begin creates the dead-letter topic and the groups.
func (q *Run) Begin() {
	if q == nil {
		return
	}
	q.deadLetters = q.NewTopic()
	q.deadLetters.Name, q.deadLetters.DeadLetters = "letters", true
	q.Create(q.deadLetters, func() {})
	for range 1 + q.Random.IntN(2) {
		c := &queueGroup{world: q, name: fmt.Sprintf("q%d", len(q.all)), byLog: map[*client.LedgerLog]*partitionState{},
			asked: map[*client.LedgerLog]bool{}, poison: 5 + q.Random.Int64N(30)}
		for range 1 + q.Random.IntN(3) {
			c.names = append(c.names, fmt.Sprintf("t%d", q.Random.IntN(4)))
		}
		slices.Sort(c.names)
		c.names = slices.Compact(c.names)
		c.conn = q.NewConn("queue admin", q.Nodes[0])
		c.conn.Connect(0)
		q.all = append(q.all, c)
		for range 1 + q.Random.IntN(4) {
			c.spawn()
		}
		q.Repeat(30e6, 400e6, c.churn)
	}
	q.rule()
}

// rule applies each topic's queue settings once, before any member leases from it.
func (q *Run) rule() {
	for _, t := range q.Topics {
		if !t.Created || t.Deleted || t.Queue != nil || !q.deadLetters.Created {
			continue
		}
		r := q.Random
		t.Queue = &client.QueueRules{
			Limit: uint32(r.IntN(6)), Timeout: []int64{100e6, 300e6, 2e9, 20e9}[r.IntN(4)],
			Window:  []int{3, 20, 200, 10_000}[r.IntN(4)],
			Relaxed: r.IntN(3) == 0, DeadLetters: r.IntN(4) > 0,
		}
		set := []proto.TopicConfig{
			{Key: "queue.ack.timeout.ms", Value: fmt.Sprint(t.Queue.Timeout / 1e6)},
			{Key: "queue.window.max", Value: fmt.Sprint(t.Queue.Window)},
			{Key: "queue.max.deliveries", Value: "unlimited"},
		}
		if t.Queue.Limit > 0 {
			set[2].Value = fmt.Sprint(t.Queue.Limit)
		}
		if t.Queue.Relaxed {
			set = append(set, proto.TopicConfig{Key: "queue.attempts", Value: "relaxed"})
		}
		if t.Queue.DeadLetters {
			set = append(set, proto.TopicConfig{Key: "dead.letter.topic", Value: q.deadLetters.Name})
		}
		if backoff := []string{"", "50", "20,200"}[r.IntN(3)]; backoff != "" {
			set = append(set, proto.TopicConfig{Key: "queue.backoff.ms", Value: backoff})
		}
		q.Alter(t.Topic, &proto.AlterTopicRequest{Set: set}, func() { t.Queue.Ready = true })
	}
	q.After(20e6, q.rule)
}

// wants reports whether the group reads a topic.
func (c *queueGroup) wants(t *client.LedgerTopic) bool { return slices.Contains(c.names, t.Name) }

// wanted are the partitions that the group leases from.
func (c *queueGroup) wanted() (logs []*client.LedgerLog) {
	for _, t := range c.world.Topics {
		if t.Created && !t.Deleted && c.wants(t) && t.Queue != nil && t.Queue.Ready {
			logs = append(logs, t.Logs...)
		}
	}
	return logs
}

// of returns the group's tracked state in a log.
func (c *queueGroup) of(l *client.LedgerLog) *partitionState {
	s := c.byLog[l]
	if s == nil {
		s = &partitionState{group: c, log: l, records: map[int64]*jobState{}, low: -1}
		if c.loose() {
			s.doubt()
		}
		c.byLog[l] = s
		c.partitions = append(c.partitions, s)
	}
	return s
}

func (c *queueGroup) fail(format string, args ...any) {
	c.world.Fail("queue group %s: "+format, append([]any{c.name}, args...)...)
}

// churn applies a random action to the group.
func (c *queueGroup) churn() {
	w := c.world
	r := w.Random
	var m *queueMember
	if len(c.members) > 0 {
		m = c.members[r.IntN(len(c.members))]
	}
	roll := r.IntN(20)
	if m == nil {
		roll = []int{0, 14, 16, 18}[r.IntN(4)]
	}
	switch roll {
	case 0, 1, 2:
		if len(c.members) < 6 && !c.deleting {
			c.spawn()
		}
	case 3:
		m.leave()
	case 4, 5:
		m.vanish()
	case 6, 7, 8: // it sleeps, and its leases may end
		m.sleeps = w.Clock.Elapsed + w.Between(50e6, 2e9)
	case 9:
		m.resubscribe()
	case 10:
		if m.conn.Open {
			m.conn.Wire.Reset()
		}
	case 11:
		m.epoch = 0 // rejoin with the same ID
	case 12, 13, 14, 15:
		c.describe(nil)
	case 16, 17:
		c.ask(nil)
	case 18:
		c.seek(r.IntN(2) == 0)
	case 19:
		if r.IntN(3) == 0 {
			c.disband()
		}
	}
}

// spawn adds a member.
func (c *queueGroup) spawn() *queueMember {
	q := c.world
	c.spawned++
	m := &queueMember{world: c.world, group: c, id: fmt.Sprintf("%s-m%d", c.name, c.spawned),
		applied: -1, has: map[*client.LedgerLog]int64{}, lengths: map[*client.LedgerLog]int64{}}
	m.session = []int64{500e6, 2e9, 20e9}[q.Random.IntN(3)]
	m.pace = []int64{2e6, 10e6, 60e6}[q.Random.IntN(3)]
	m.timeout = []int64{0, 0, 100e6, 1e9}[q.Random.IntN(4)]
	m.creditMax = []int64{1, 5, 40, 500}[q.Random.IntN(4)]
	m.conn = c.world.NewConn("queue member", c.world.Nodes[0])
	m.conn.Ready = m.run
	m.conn.Gone = m.cut
	m.conn.Leased = m.leased
	m.conn.Connect(q.Between(0, 50e6))
	if c.world.Healed {
		m.calm()
	}
	c.members = append(c.members, m)
	return m
}

// request sends a group command once the connection has room.
func (c *queueGroup) request(m proto.Message, done func(proto.Message, *proto.Error)) {
	if !c.conn.HasRoom(2048) {
		done(nil, nil)
		return
	}
	c.conn.Request(m, done)
}

// describe fetches the group's state in its partitions. then receives nil if there is no response.
func (c *queueGroup) describe(then func(logs []*client.LedgerLog, items []proto.QueuePartition)) {
	m := &proto.DescribeQueueRequest{Group: c.name}
	var logs []*client.LedgerLog
	var stood []snapshot
	for _, l := range c.wanted() {
		if len(m.Items) < 20 {
			m.Items = append(m.Items, proto.TopicPartition{TopicID: l.Topic.ID,
				Partition: l.Number})
			logs, stood = append(logs, l), append(stood, c.of(l).snapshot())
		}
	}
	if then == nil {
		then = func([]*client.LedgerLog, []proto.QueuePartition) {}
	}
	if len(logs) == 0 {
		then(nil, nil)
		return
	}
	c.request(m, func(m proto.Message, e *proto.Error) {
		r, ok := m.(*proto.DescribeQueueResponse)
		if !ok {
			then(nil, nil)
			return
		}
		for i := range r.Items {
			if !r.Items[i].Error.Failed() {
				c.of(logs[i]).described(&r.Items[i], stood[i])
			}
		}
		then(logs, r.Items)
	})
}

// ask fetches the committed offsets, and checks them as the group's low offsets.
func (c *queueGroup) ask(then func(*proto.FetchOffsetsResponse)) {
	m := &proto.FetchOffsetsRequest{Group: c.name}
	var asked []*partitionState
	var stood []snapshot
	for _, s := range c.partitions {
		if s.log.Topic.Created && !s.log.Topic.Deleted && len(asked) < 20 {
			m.Items = append(m.Items, proto.FetchOffsetsItem{TopicID: s.log.Topic.ID,
				Partition: s.log.Number, OwnerEpoch: -1})
			asked, stood = append(asked, s), append(stood, s.snapshot())
		}
	}
	if len(asked) == 0 {
		return
	}
	c.request(m, func(m proto.Message, e *proto.Error) {
		r, ok := m.(*proto.FetchOffsetsResponse)
		if !ok {
			return
		}
		for i := range r.Items {
			if item := &r.Items[i]; !item.Error.Failed() && item.Committed >= 0 {
				asked[i].observeLow(item.Committed, stood[i])
			}
		}
	})
}

func (c *queueGroup) loose() bool { return c.world.expiring }

// inFlightTime is how long earlier requests may stay in flight, given that connections can stall.
const inFlightTime = int64(4e9)

// doubt suspends the checks.
func (c *queueGroup) doubt() {
	for _, s := range c.partitions {
		s.doubt()
	}
}

// trustLater resumes the checks once everything in flight has arrived. Members start over, so that
// deliveries under old credit are not mistaken for new ones.
func (c *queueGroup) trustLater(wait int64) {
	eras := 0
	for _, s := range c.partitions {
		eras += s.eras
	}
	c.world.After(wait, func() {
		for _, s := range c.partitions {
			eras -= s.eras
		}
		if eras != 0 {
			return // the checks were suspended again
		}
		for _, s := range c.partitions {
			if !c.loose() {
				s.trust()
			}
		}
		for _, m := range c.members {
			m.resubscribe()
		}
	})
}

// seek resets the group's offsets, under a fence.
func (c *queueGroup) seek(force bool) {
	w := c.world
	if !c.created || c.deleting || w.Healed || c.loose() {
		return // a fence would create the group, but not as a queue group
	}
	c.request(&proto.FenceGroupRequest{Group: c.name, Force: force},
		func(m proto.Message, e *proto.Error) {
			response, ok := m.(*proto.FenceGroupResponse)
			if !ok || w.Healed || c.deleting {
				return
			}
			commit := &proto.CommitOffsetRequest{Group: c.name, Seek: true, Purge: true}
			var asked []*partitionState
			for _, s := range c.partitions {
				l := s.log
				if l.Topic.Created && !l.Topic.Deleted && w.Random.IntN(2) == 0 &&
					len(asked) < 8 {
					to := l.LogStart + w.Random.Int64N(max(1, l.HighWatermark-l.LogStart+1))
					commit.Items = append(commit.Items,
						proto.CommitOffsetItem{TopicID: l.Topic.ID, Partition: l.Number,
							OwnerEpoch: response.Epoch, Offset: to, LastEpoch: -1})
					asked = append(asked, s)
					s.passed = max(s.passed, to)
				}
			}
			if len(asked) == 0 {
				return
			}
			w.Note("queue sought", response.Epoch)
			w.Count(client.CountSeeks)
			c.doubt()
			c.request(commit, func(m proto.Message, e *proto.Error) {
				for i := range asked {
					if r, ok := m.(*proto.CommitOffsetResponse); ok {
						if at := &r.Items[i]; !at.Error.Failed() &&
							at.Committed != commit.Items[i].Offset {
							asked[i].fail("a seek to %d is answered with %d",
								commit.Items[i].Offset,
								at.Committed)
						}
					}
				}
				c.trustLater(inFlightTime)
			})
		})
}

// disband makes all members leave, deletes the group, and recreates it with new members.
func (c *queueGroup) disband() {
	if c.deleting || c.world.Healed {
		return
	}
	c.deleting = true
	for _, m := range slices.Clone(c.members) {
		m.leave()
	}
	c.world.After(c.world.Between(50e6, 600e6), func() { c.delete(0) })
}

// delete retries until it gets a response.
func (c *queueGroup) delete(tries int) {
	w := c.world
	c.doubt()
	c.request(&proto.DeleteGroupRequest{Group: c.name}, func(m proto.Message, e *proto.Error) {
		settled := m != nil || e != nil &&
			(e.Code == proto.CodeUnknownGroup || e.Code == proto.CodeGroupNotEmpty)
		if !settled && tries < 50 {
			w.After(w.Between(5e6, 100e6), func() { c.delete(tries + 1) })
			return
		}
		w.Note("queue deleted", int64(tries))
		c.created = false
		c.trustLater(inFlightTime)
		c.deleting = false
		for range 1 + w.Random.IntN(3) {
			c.spawn()
		}
	})
}
