package main

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// historyLoss is a forced recovery that loses acknowledged history. It runs after the final audit
// and has its own clients, so the other checkers need not tolerate any loss. It checks that producer
// IDs, group epochs and the sequences of scheduled messages are never reused.
type historyLoss struct {
	scheduleRun
	scheduled  int   // number of messages scheduled
	joins      int   // number of joins sent
	groupEpoch int64 // the highest that a member was given
}

const (
	// lossMessages is how many messages are scheduled before the loss, and again after it.
	lossMessages = 20
	// lossTime is how long the doomed nodes work without the survivors.
	lossTime = 5e9
)

func (c *cluster) loseHistory() {
	if c.failed != nil || !c.has("force") || c.plan.flips || c.kafkaRun {
		return
	}
	c.losesHistory, c.changes = true, 0
	for _, p := range c.peers {
		p.close()
	}
	c.admin = c.newClient("admin")
	l := &historyLoss{scheduleRun: scheduleRun{cluster: c}}
	c.once(atRest, func() {})
	c.await(clusterHealTime, c.changed)
	// With one replica each, the schedule topic is lost while partitions of its topic survive.
	l.createTopics(1)
	c.await(clusterHealTime, c.changed)
	l.scheduleAndRead()
	l.useCounters()
	if c.failed != nil {
		return
	}
	lost, survivors := l.chooseLost()
	for _, doomed := range lost {
		for _, n := range survivors {
			c.cut(doomed, n, lossTime+100e6)
			c.cut(n, doomed, lossTime+100e6)
		}
	}
	lost[len(lost)-1].kill() // it reserves producer IDs again, which the survivors never learn
	before, end := l.groupEpoch, c.clock.monotonic+lossTime
	for c.failed == nil && c.clock.monotonic < end {
		l.join(c.admin.to(pick(c.world, lost...)))
		l.takeProducerID(c.admin.to(pick(c.world, lost...)), func() {})
		c.until(c.clock.monotonic+100e6, nil)
	}
	if l.groupEpoch > before {
		c.faults.injected.lostHistories++
	}
	c.abandon(lost, survivors)
	l.useCounters()
	l.scheduleAndRead()
}

// chooseLost draws a majority of the nodes that includes the schedule topic's leader.
func (l *historyLoss) chooseLost() (lost, survivors []*node) {
	var nodes []*node
	for _, i := range l.random.Perm(len(l.nodes)) {
		n := l.nodes[i]
		if n.leaves {
			continue
		}
		if t := n.view.TopicByName(l.waiting.topic.name); t != nil && t.Partitions[0].Leader == n.id {
			nodes = slices.Insert(nodes, 0, n)
		} else {
			nodes = append(nodes, n)
		}
	}
	return nodes[:len(nodes)/2+1], nodes[len(nodes)/2+1:]
}

// useCounters takes a producer ID from every node, and has a new member join the group.
func (l *historyLoss) useCounters() {
	asked, before := map[*node]bool{}, l.groupEpoch
	l.await(clusterHealTime, func() (missing string) {
		for _, n := range l.nodes {
			if !n.leaves && !asked[n] {
				l.takeProducerID(l.admin.to(n), func() { asked[n] = true })
				missing = n.String() + " issues no producer ID"
			}
		}
		if l.groupEpoch == before {
			l.join(l.admin.anyNode())
			missing = "no member can join the group"
		}
		return missing
	})
}

func (l *historyLoss) takeProducerID(p *peer, then func()) {
	if p == nil || len(p.asked) > 2 {
		return
	}
	p.ask(&proto.InitProducerRequest{}, func(m proto.Message, _ *proto.Error) {
		if r, ok := m.(*proto.InitProducerResponse); ok {
			l.tookProducerID(r.ProducerID)
			then()
		}
	})
}

// join adds a member, which must get a higher epoch than any member before it.
func (l *historyLoss) join(p *peer) {
	if p == nil || len(p.asked) > 2 {
		return
	}
	l.joins++
	known := l.groupEpoch
	p.ask(&proto.JoinGroupRequest{Group: l.topic.group(), Kind: proto.GroupKindStream,
		MemberID: fmt.Sprint("m", l.joins), Topics: []string{l.topic.name},
		SessionTimeoutMs: sessionShortMs, RebalanceTimeoutMs: sessionShortMs},
		func(m proto.Message, _ *proto.Error) {
			r, ok := m.(*proto.JoinGroupResponse)
			if !ok {
				return
			}
			if r.MemberEpoch <= known {
				l.fail("%v gives a new member epoch %d, and an earlier member had %d", p.node,
					r.MemberEpoch, known)
			}
			l.groupEpoch = max(l.groupEpoch, r.MemberEpoch)
		})
}

// scheduleAndRead schedules messages that are due on every node's clock, and waits until they are
// all delivered. A partition would drop them as duplicates if their sequences were reused.
func (l *historyLoss) scheduleAndRead() {
	if l.failed != nil {
		return
	}
	missing := map[string]bool{}
	l.builder.Reset(proto.CodecNone)
	l.builder.UseAttributes()
	due := proto.Attributes{DeliverAt: (l.clock.Now() - 2*skewMax) / 1e6}
	for range lossMessages {
		l.scheduled++
		key := fmt.Sprint(l.scheduled)
		missing[key] = true
		l.builder.Append(&proto.Record{Key: []byte(key), Headers: due.AppendHeaders(nil, nil)})
	}
	batch, _ := l.builder.Build()
	l.ask(&proto.ProduceRequest{TopicID: l.waiting.topic.id, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: slices.Clone(batch)}, func(proto.Message) {})
	var readers []*reader
	for _, h := range l.topic.partitions {
		r := l.newReader(h)
		r.take = func(b proto.Batch) {
			h.eachRecord(b, func(record *proto.Record) { delete(missing, string(record.Key)) })
		}
		readers = append(readers, r)
	}
	l.await(clusterHealTime, func() string {
		if len(missing) == 0 && l.unanswered == 0 {
			return ""
		}
		for _, r := range readers {
			r.fetch()
		}
		return fmt.Sprintf("%d of the last %d scheduled messages are not delivered; last error: %v",
			len(missing), lossMessages, l.waiting.lastError)
	})
	for _, r := range readers { // a fetch must not outlive its partition
		r.disconnect()
	}
}
