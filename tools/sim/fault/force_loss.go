package fault

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// historyLoss is a forced recovery that loses acknowledged history. It runs after the final audit
// and has its own clients, so the other checkers need not tolerate any loss. It checks that producer
// IDs, group epochs and the sequences of scheduled messages are never reused.
type historyLoss struct {
	*Injector
	topic      *client.Topic
	waiting    *client.History // the partition of its scheduled messages
	scheduled  int             // number of messages scheduled
	joins      int             // number of joins sent
	groupEpoch int64           // the highest that a member was given
}

const (
	// lossMessages is how many messages are scheduled before the loss, and again after it.
	lossMessages = 20
	// lossTime is how long the doomed nodes work without the survivors.
	lossTime = 5e9
)

func (c *Injector) LoseHistory() {
	if c.Failed != nil || !c.Has("force") || c.Plan.Flips || c.Plan.Kafka {
		return
	}
	c.LosesHistory = true
	c.eachWorkload((*client.Cluster).StopClients)
	c.StopClients()
	l := &historyLoss{Injector: c}
	c.Once(client.AtRest, func() {})
	c.Await(world.HealTime, c.Changed)
	// With one replica each, the schedule topic is lost while partitions of its topic survive.
	l.topic = c.NewTopic()
	l.topic.Factor = 1
	l.waiting = c.CreateScheduled(l.topic)
	l.scheduleAndRead()
	l.useCounters()
	if c.Failed != nil {
		return
	}
	lost, survivors := l.chooseLost()
	for _, doomed := range lost {
		for _, n := range survivors {
			c.Cut(doomed, n, lossTime+100e6)
			c.Cut(n, doomed, lossTime+100e6)
		}
	}
	lost[len(lost)-1].Kill() // it reserves producer IDs again, which the survivors never learn
	before, end := l.groupEpoch, c.Clock.Elapsed+lossTime
	for c.Failed == nil && c.Clock.Elapsed < end {
		l.join(c.Admin.ConnTo(world.Pick(c.World, lost...)))
		l.takeProducerID(c.Admin.ConnTo(world.Pick(c.World, lost...)), func() {})
		c.Sleep(100e6)
	}
	if l.groupEpoch > before {
		c.Count(world.CountLostHistories)
	}
	c.Abandon(lost, survivors)
	l.useCounters()
	l.scheduleAndRead()
}

// chooseLost draws a majority of the nodes that includes the schedule topic's leader.
func (l *historyLoss) chooseLost() (lost, survivors []*world.Node) {
	var nodes []*world.Node
	for _, i := range l.Random.Perm(len(l.Nodes)) {
		n := l.Nodes[i]
		if n.Leaves {
			continue
		}
		if t := n.View.TopicByName(l.waiting.Topic.Name); t != nil && t.Partitions[0].Leader == n.ID {
			nodes = slices.Insert(nodes, 0, n)
		} else {
			nodes = append(nodes, n)
		}
	}
	return nodes[:len(nodes)/2+1], nodes[len(nodes)/2+1:]
}

// useCounters takes a producer ID from every node, and has a new member join the group.
func (l *historyLoss) useCounters() {
	asked, before := map[*world.Node]bool{}, l.groupEpoch
	l.Await(world.HealTime, func() (missing string) {
		for _, n := range l.Nodes {
			if !n.Leaves && !asked[n] {
				l.takeProducerID(l.Admin.ConnTo(n), func() { asked[n] = true })
				missing = n.String() + " issues no producer ID"
			}
		}
		if l.groupEpoch == before {
			l.join(l.Admin.AnyNode())
			missing = "no member can join the group"
		}
		return missing
	})
}

func (l *historyLoss) takeProducerID(p *client.Conn, then func()) {
	if p == nil || len(p.Calls) > 2 {
		return
	}
	p.Request(&proto.InitProducerRequest{}, func(m proto.Message, _ *proto.Error) {
		if r, ok := m.(*proto.InitProducerResponse); ok {
			l.TookProducerID(r.ProducerID)
			then()
		}
	})
}

// join adds a member, which must get a higher epoch than any member before it.
func (l *historyLoss) join(p *client.Conn) {
	if p == nil || len(p.Calls) > 2 {
		return
	}
	l.joins++
	known := l.groupEpoch
	p.Request(&proto.JoinGroupRequest{Group: l.topic.Group(), Kind: proto.GroupKindStream,
		MemberID: fmt.Sprint("m", l.joins), Topics: []string{l.topic.Name},
		SessionTimeoutMs: client.SessionShortMs, RebalanceTimeoutMs: client.SessionShortMs},
		func(m proto.Message, _ *proto.Error) {
			r, ok := m.(*proto.JoinGroupResponse)
			if !ok {
				return
			}
			if r.MemberEpoch <= known {
				l.Fail("%v gives a new member epoch %d, and an earlier member had %d", p.Node,
					r.MemberEpoch, known)
			}
			l.groupEpoch = max(l.groupEpoch, r.MemberEpoch)
		})
}

// scheduleAndRead schedules messages that are due on every node's clock, and waits until they are
// all delivered. A partition would drop them as duplicates if their sequences were reused.
func (l *historyLoss) scheduleAndRead() {
	if l.Failed != nil {
		return
	}
	missing := map[string]bool{}
	l.Builder.Reset(proto.CodecNone)
	l.Builder.UseAttributes()
	due := proto.Attributes{DeliverAt: (l.Clock.Now() - 2*world.SkewMax) / 1e6}
	for range lossMessages {
		l.scheduled++
		key := fmt.Sprint(l.scheduled)
		missing[key] = true
		l.Builder.Append(&proto.Record{Key: []byte(key), Headers: due.AppendHeaders(nil, nil)})
	}
	batch, _ := l.Builder.Build()
	l.AskLeader(l.waiting, &proto.ProduceRequest{TopicID: l.waiting.Topic.ID, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: slices.Clone(batch)}, func(proto.Message) bool { return true })
	var consumers []*client.Consumer
	for _, h := range l.topic.Partitions {
		r := l.NewConsumer(h)
		r.Take = func(b proto.Batch) {
			h.EachRecord(b, func(record *proto.Record) { delete(missing, string(record.Key)) })
		}
		consumers = append(consumers, r)
	}
	l.Await(world.HealTime, func() string {
		if len(missing) == 0 && l.Changes == 0 {
			return ""
		}
		for _, r := range consumers {
			r.Fetch()
		}
		return fmt.Sprintf("%d of the last %d scheduled messages are not delivered; last error: %v",
			len(missing), lossMessages, l.waiting.LastError)
	})
	for _, r := range consumers { // a fetch must not outlive its partition
		r.Disconnect()
	}
}
