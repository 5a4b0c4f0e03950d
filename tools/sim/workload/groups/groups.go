// Package groups checks consumer groups on a single node.
package groups

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Run are consumer groups on a ledger's topics. Their members use one connection each, so that the
// checks know what the node has told them and when.
type Run struct {
	*client.Ledger
	all       []*consumerGroup
	retention int64 // offsets.retention in milliseconds; 0 is the default
}

// consumerGroup is the clients' view of a consumer group.
type consumerGroup struct {
	world    *Run
	number   int
	name     string
	names    []string // topics that its members subscribe to
	pattern  string
	members  []*member // members that may be alive
	spawned  int
	deleting bool   // no new members join
	problem  string // why it has not converged after healing
	conn     *client.Conn

	progress []*progress // by log, in order of first use
	byLog    map[*client.LedgerLog]*progress
	// loose means that the broker may drop committed offsets at any time, because the group is
	// being deleted or may be empty for longer than the offset retention.
	loose     bool
	forgotten int // times that loose was set
	steady    *member
	// doubtUntil: members may be removed by force until then.
	doubtUntil int64
}

func New(l *client.Ledger, retention int64) *Run {
	g := &Run{Ledger: l, retention: retention}
	l.OnExit = append(l.OnExit, g.ended)
	if retention > 0 {
		l.OnStart = append(l.OnStart, func(n *world.Node, _ *loop.StepOptions) {
			n.Config.Offsets.Retention = time.Duration(retention) * time.Millisecond
		})
	}
	return g
}

// Begin makes the groups.
func (g *Run) Begin() {
	if g == nil {
		return
	}
	for range 1 + g.Random.IntN(3) {
		c := &consumerGroup{world: g, number: len(g.all), byLog: map[*client.LedgerLog]*progress{}}
		c.name = fmt.Sprintf("g%d", c.number)
		c.chooseTopics()
		c.loose = g.expires()
		c.conn = g.NewConn("group admin", g.Nodes[0])
		c.conn.Connect(0)
		g.all = append(g.all, c)
		for i := range 1 + g.Random.IntN(4) {
			m := c.spawn("")
			if i == 0 && g.Random.IntN(3) > 0 {
				m.session, m.rebalance = client.SessionMax, client.SessionMax
				c.steady = m
			}
		}
		g.Repeat(30e6, 400e6, c.churn)
	}
}

// expires reports whether an empty group can expire within a run.
func (g *Run) expires() bool { return g.retention > 0 }

// chooseTopics chooses the topics that the group's members read.
func (c *consumerGroup) chooseTopics() {
	r := c.world.Random
	c.names, c.pattern = nil, ""
	switch r.IntN(4) {
	case 0:
		c.pattern = "t[0-9]+"
	case 1:
		c.pattern = "t[0-2]"
		c.names = []string{"t3", "t9"}
	default:
		for range 1 + r.IntN(3) {
			c.names = append(c.names, fmt.Sprintf("t%d", r.IntN(4)))
		}
		slices.Sort(c.names)
		c.names = slices.Compact(c.names)
	}
}

// wants reports whether the group reads a topic.
func (c *consumerGroup) wants(t *client.LedgerTopic) bool {
	if slices.Contains(c.names, t.Name) {
		return true
	}
	switch c.pattern {
	case "t[0-9]+":
		return true
	case "t[0-2]":
		return t.Name == "t0" || t.Name == "t1" || t.Name == "t2"
	}
	return false
}

// churn applies a random action to the group.
func (c *consumerGroup) churn() {
	w := c.world
	r := w.Random
	var m *member
	if len(c.members) > 0 {
		m = c.members[r.IntN(len(c.members))]
	}
	roll := r.IntN(20)
	if m == nil || m == c.steady && roll > 2 && roll < 12 {
		roll = []int{0, 12, 13, 15, 17}[r.IntN(5)]
	}
	switch roll {
	case 0, 1, 2:
		if len(c.members) < 6 && !c.deleting {
			c.spawn("")
		}
	case 3, 4:
		m.leave()
	case 5:
		m.vanish()
	case 6, 7: // it sleeps, and may wake as a zombie
		m.nextBeat = w.Clock.Elapsed + w.Between(m.session/2, 2*m.session)
	case 8, 9:
		m.restart()
	case 10:
		m.epoch = 0 // rejoin with the same ID
	case 11:
		m.again = true
	case 12, 13:
		c.describe(nil)
	case 14, 15:
		c.ask()
	case 16:
		c.list(nil, len(c.sure()) == 0)
	case 17:
		c.seek(r.IntN(2) == 0)
	case 18:
		if r.IntN(2) == 0 && c.steady == nil {
			c.disband()
		}
	case 19:
		c.seek(false)
	}
}

// spawn adds a member, which is static if instance is set.
func (c *consumerGroup) spawn(instance string) *member {
	g := c.world
	c.spawned++
	m := &member{world: c.world, group: c, id: fmt.Sprintf("%s-m%d", c.name, c.spawned),
		instance: instance, applied: -1}
	if instance == "" && g.Random.IntN(4) == 0 {
		m.instance = fmt.Sprintf("%s-i%d", c.name, c.spawned)
	}
	m.session = []int64{500e6, 800e6, 2e9, 10e9}[g.Random.IntN(4)]
	m.rebalance = []int64{500e6, 2e9, 10e9}[g.Random.IntN(3)]
	if c.world.Healed {
		m.session, m.rebalance = 20e9, 20e9
	}
	m.pace = []int64{2e6, 10e6, 60e6}[g.Random.IntN(3)]
	m.conn = c.world.NewConn("member", c.world.Nodes[0])
	m.conn.Ready = m.run
	m.conn.Gone = m.cut
	m.conn.Connect(g.Between(0, 50e6))
	c.members = append(c.members, m)
	return m
}

// drop takes a member off the list.
func (c *consumerGroup) drop(m *member) {
	if i := slices.Index(c.members, m); i >= 0 {
		c.members = slices.Delete(c.members, i, i+1)
	}
}

// of returns the group's tracked progress in a log.
func (c *consumerGroup) of(l *client.LedgerLog) *progress {
	p := c.byLog[l]
	if p == nil {
		p = &progress{group: c, log: l, owner: -1, attempts: map[try]int{},
			owners: map[int64]*member{}}
		c.byLog[l] = p
		c.progress = append(c.progress, p)
	}
	return p
}

// forget drops all expectations about offsets and owners.
func (c *consumerGroup) forget() {
	for _, p := range c.progress {
		p.facts, p.owner = nil, -1
	}
	c.forgotten++
}

func (c *consumerGroup) fail(format string, args ...any) {
	c.world.Fail("group %s: "+format, append([]any{c.name}, args...)...)
}

// request sends a group command once the connection has room.
func (c *consumerGroup) request(m proto.Message, done func(proto.Message, *proto.Error)) {
	if !c.conn.HasRoom(512) {
		done(nil, nil)
		return
	}
	c.conn.Request(m, done)
}

// describe fetches the assignment, and checks that each partition has at most one owner.
func (c *consumerGroup) describe(then func(*proto.DescribeGroupResponse)) {
	c.request(&proto.DescribeGroupRequest{Group: c.name}, func(m proto.Message, e *proto.Error) {
		response, ok := m.(*proto.DescribeGroupResponse)
		if ok {
			type position struct {
				topic     [16]byte
				partition uint32
			}
			has := map[position]string{}
			for _, member := range response.Members {
				for _, topics := range [][]proto.AssignedTopic{member.Assignment.Topics,
					member.Leaving} {
					for _, t := range topics {
						for _, p := range t.Partitions {
							at := position{t.TopicID, p.Partition}
							if other, twice := has[at]; twice {
								c.fail("partition %d of %s is described as owned by %s and by %s",
									p.Partition, t.Name, other, member.MemberID)
							}
							has[at] = member.MemberID
						}
					}
				}
			}
		}
		if then != nil {
			then(response)
		}
	})
}

// list looks for the group among all, page by page.
func (c *consumerGroup) list(committedOffset []byte, found bool) {
	sure := len(c.sure()) > 0
	c.request(&proto.ListGroupsRequest{Cursor: committedOffset, PageGroupsMax: 1},
		func(m proto.Message, e *proto.Error) {
			r, ok := m.(*proto.ListGroupsResponse)
			if !ok {
				return
			}
			found = found || slices.ContainsFunc(r.Groups, func(g proto.ListedGroup) bool {
				return g.Group == c.name
			})
			switch {
			case len(r.Cursor) > 0:
				c.list(r.Cursor, found)
			case !found && sure && len(c.sure()) > 0 && len(committedOffset) > 0:
				c.fail("has members and is not listed")
			}
		})
}

// sure returns the members that cannot have been removed.
func (c *consumerGroup) sure() (sure []*member) {
	for _, m := range c.members {
		if m.sure() {
			sure = append(sure, m)
		}
	}
	return sure
}

// ask fetches and checks the committed offsets as a non-member.
func (c *consumerGroup) ask() {
	m := &proto.FetchOffsetsRequest{Group: c.name}
	var asked []*progress
	var then []groupGuarantees
	for _, p := range c.progress {
		if !p.log.Topic.Deleted && p.log.Topic.Created && len(asked) < 20 {
			m.Items = append(m.Items, proto.FetchOffsetsItem{TopicID: p.log.Topic.ID,
				Partition: p.log.Number, OwnerEpoch: -1})
			asked, then = append(asked, p), append(then, p.guaranteed())
		}
	}
	if len(asked) == 0 {
		return
	}
	c.request(m, func(m proto.Message, e *proto.Error) {
		if response, ok := m.(*proto.FetchOffsetsResponse); ok {
			for i := range response.Items {
				if r := &response.Items[i]; !r.Error.Failed() {
					asked[i].observe(r, then[i], false)
				}
			}
		}
	})
}

// disband makes all members leave, deletes the group, and recreates it with new members.
func (c *consumerGroup) disband() {
	w := c.world
	c.deleting = true
	for _, m := range slices.Clone(c.members) {
		m.leave()
	}
	w.After(w.Between(20e6, 400e6), func() { c.delete(0) })
}

// delete retries until it gets a response. Committed offsets may be dropped from the first attempt
// on.
func (c *consumerGroup) delete(tries int) {
	w := c.world
	c.loose = true
	c.forget()
	c.request(&proto.DeleteGroupRequest{Group: c.name}, func(m proto.Message, e *proto.Error) {
		settled := m != nil || e != nil &&
			(e.Code == proto.CodeUnknownGroup || e.Code == proto.CodeGroupNotEmpty)
		if !settled && tries < 50 {
			w.After(w.Between(5e6, 100e6), func() { c.delete(tries + 1) })
			return
		}
		w.Note("group deleted", int64(c.number), int64(tries))
		w.After(1e9, func() {
			// by then, requests sent on closed connections have arrived
			c.forget()
			c.loose = w.expires()
		})
		c.deleting = false
		for range 1 + w.Random.IntN(3) {
			c.spawn("")
		}
	})
}

// seek resets the group's offsets, under a fence.
func (c *consumerGroup) seek(force bool) {
	w := c.world
	if c.loose && !w.expires() || w.Healed {
		return // it is being deleted
	}
	if force {
		for _, m := range c.members {
			m.sureUntil, m.ownedEpochs = 0, nil
		}
		c.doubtUntil = math.MaxInt64
		if w.expires() {
			c.loose = true
			c.forget()
		}
	}
	sent := w.Clock.Elapsed
	c.request(&proto.FenceGroupRequest{Group: c.name, Force: force},
		func(m proto.Message, e *proto.Error) {
			if force { // members joined before or after it took effect
				for _, m := range c.members {
					m.sureUntil, m.ownedEpochs = 0, nil
				}
				if c.doubtUntil = w.Clock.Elapsed; m == nil && e == nil {
					c.doubtUntil += 1e9 // it may arrive later
				}
			}
			response, ok := m.(*proto.FenceGroupResponse)
			if !ok {
				if e != nil && e.Code == proto.CodeGroupNotEmpty && force {
					c.fail("a fence by force is told that there are members: %v", e)
				}
				return
			}
			if !force {
				if sure := c.sure(); len(sure) > 0 && sure[0].joinedAt < sent {
					c.fail("was fenced without force although %s is a member", sure[0].id)
				}
			}
			commit := &proto.CommitOffsetRequest{Group: c.name, Seek: true}
			var asked []*progress
			for _, p := range c.progress {
				l := p.log
				if l.Topic.Created && !l.Topic.Deleted && w.Random.IntN(2) == 0 &&
					len(asked) < 8 {
					to := l.LogStart + w.Random.Int64N(max(1, l.HighWatermark-l.LogStart+1))
					if response.Epoch <= p.assignedEpoch && p.assignedAt < sent {
						c.fail("a fence gives epoch %d, and %d has owned partition %d of %s",
							response.Epoch, p.assignedEpoch, l.Number, l.Topic.Name)
					}
					commit.Items = append(commit.Items,
						proto.CommitOffsetItem{TopicID: l.Topic.ID, Partition: l.Number,
							OwnerEpoch: response.Epoch, Offset: to, LastEpoch: -1})
					asked = append(asked, p)
					p.tries(try{response.Epoch, to})
					p.seeks = append(p.seeks, try{response.Epoch, to})
					p.resets = append(p.resets, try{response.Epoch, to})
					p.excuse(0, to)
				}
			}
			if len(asked) == 0 {
				return
			}
			w.Note("seek", int64(c.number), response.Epoch)
			c.request(commit, func(m proto.Message, e *proto.Error) {
				if m == nil {
					return
				}
				for i, r := range m.(*proto.CommitOffsetResponse).Items {
					at := try{commit.Items[i].OwnerEpoch, commit.Items[i].Offset}
					if r.Error.Failed() {
						asked[i].rejected(at)
						if r.Error.Code == proto.CodeStaleEpoch && asked[i].highest <= at.epoch {
							c.fail("a seek of partition %d of %s under epoch %d is refused, and nobody had a later one: %v",
								asked[i].log.Number, asked[i].log.Topic.Name, at.epoch, &r.Error)
						}
						continue
					}
					// A reset to the earliest offset follows the log start, which may have moved since (C7).
					l := asked[i].log
					followed := r.Committed > at.offset && (r.Committed <= l.History.TrimAsked || l.Topic.Expires)
					if r.Committed != at.offset && !followed {
						c.fail("a seek to %d is answered with %d", at.offset, r.Committed)
					}
					asked[i].owned(at.epoch)
					asked[i].learn(at.epoch, at.offset, true)
					w.Count(client.CountSeeks)
				}
			})
		})
}
