package messages

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// This file has the parts of the workload that need a ledger, and therefore a single node.

func (c *Run) startOnOneNode() {
	if c.Plan.Combined || c.faults.Has("fill") { // these runs are long
		c.Paces = c.Paces[2:]
	}
	var logs []*client.LedgerLog
	for range 1 + c.Random.IntN(4) {
		t := c.newLedgerTopic()
		c.Create(t.Topic, func() {})
		logs = append(logs, t.Logs...)
	}
	for range 1 + c.Random.IntN(5) {
		c.addProducer(world.Pick(c.World, logs...))
	}
	for range 1 + c.Random.IntN(4) {
		c.addConsumer(world.Pick(c.World, logs...))
	}
	c.faults.During(func() {
		c.groups.Begin()
		c.workers.Begin()
		c.Repeat(10e6, 250e6, c.changeLedgerTopic)
	})
}

func (c *Run) newLedgerTopic() *client.LedgerTopic {
	t := c.NewTopic()
	t.Name, t.Trimmable, t.Deletable = fmt.Sprint("t", len(c.ledger.Topics)), true, true
	switch c.Random.IntN(5) {
	case 0:
		t.Level = proto.DurabilityBatch
		t.Set("flush.ms", 1+c.Random.IntN(500))
	case 1:
		t.Level = proto.DurabilityNone
	}
	t.Set("durability", t.Level)
	if c.Chance(6) {
		t.Set("message.timestamp.type", "append")
	}
	tracked := c.ledger.Track(t)
	switch c.Random.IntN(7) {
	case 0:
		t.Expires = true
		t.Set("retention.bytes", max(1<<20, c.Plan.SegmentBytes*2))
	case 1:
		t.Set("retention.ms", 3_600_000) // longer than a run, so nothing may be deleted
	case 2, 3:
		t.Expires, tracked.Keeps = true, c.Between(1000, 3000)*1e6
		t.Set("retention.ms", tracked.Keeps/1e6)
	}
	return tracked
}

// onceCreated calls do when the partition's topic exists.
func (c *Run) onceCreated(l *client.LedgerLog, do func()) {
	c.Every(10e6, func() bool {
		if l.Topic.Created {
			do()
		}
		return !l.Topic.Created
	})
}

func (c *Run) addProducer(l *client.LedgerLog) {
	c.onceCreated(l, func() {
		w := c.NewProducer(l.History)
		w.Silent = !w.Idempotent && c.Chance(3)
	})
}

func (c *Run) addConsumer(l *client.LedgerLog) {
	c.onceCreated(l, func() { c.NewConsumer(l.History).Follow() })
}

// changeLedgerTopic inspects, trims, alters or replaces a topic.
func (c *Run) changeLedgerTopic() {
	list, p := c.Histories(), c.Admin.AnyNode()
	if len(list) == 0 || p == nil {
		return
	}
	l := world.Pick(c.World, list...).Ledger
	if l == nil {
		return
	}
	t := l.Topic
	done := func() { delete(c.altering, t) }
	switch roll := c.Random.IntN(12); {
	case roll < 3:
		c.TrimTo(l.History, c.Between(l.LogStart, l.HighWatermark+2))
	case roll < 6:
		c.listOffsets(p, l)
	case roll < 8:
		describeTopic(p, t)
	case c.altering[t]: // the order of two changes would be unknown
	case roll == 8 && !t.Tiered:
		c.altering[t] = true
		c.setDurability(t, done)
	case roll == 9:
		t.Expires, t.Sized = true, true
		c.Configure(t.Topic, "retention.bytes", 1<<20, func() {})
	case roll == 10 && len(t.Logs) < 5:
		c.altering[t] = true
		c.grow(t, done)
	case roll == 11 && c.Chance(3) && len(c.Topics) < 12:
		c.replace(t)
	}
}

func (c *Run) listOffsets(p *client.Conn, l *client.LedgerLog) {
	then, items := l.Guaranteed(), make([]proto.ListOffsetsItem, 4)
	for i := range items {
		items[i] = proto.ListOffsetsItem{TopicID: l.Topic.ID, Partition: l.Number, LeaderEpoch: -1,
			Kind: proto.OffsetKind(i)}
	}
	items[2].TimestampMs = c.Clock.Now()/1e6 - c.Between(0, 3000)
	p.Request(&proto.ListOffsetsRequest{Items: items}, func(m proto.Message, _ *proto.Error) {
		response, ok := m.(*proto.ListOffsetsResponse)
		if ok && !response.Items[0].Error.Failed() {
			l.Bounds(response.Items[0].Offset, -1, then)
		}
		if ok && !response.Items[1].Error.Failed() {
			l.Bounds(-1, response.Items[1].Offset, then)
		}
	})
}

func describeTopic(to *client.Conn, t *client.LedgerTopic) {
	var then []client.Guarantees
	for _, l := range t.Logs {
		then = append(then, l.Guaranteed())
	}
	to.Request(&proto.DescribeTopicRequest{TopicID: t.ID}, func(m proto.Message, _ *proto.Error) {
		response, ok := m.(*proto.DescribeTopicResponse)
		if !ok {
			return
		}
		for i, p := range response.Partitions {
			if i < len(then) && !p.Error.Failed() {
				t.Logs[i].Bounds(p.LogStartOffset, p.HighWatermark, then[i])
				if p.LogEndOffset < p.HighWatermark || p.HighWatermark < p.LogStartOffset {
					t.Logs[i].Fail("is described with the start %d, the high watermark %d and the end %d",
						p.LogStartOffset, p.HighWatermark, p.LogEndOffset)
				}
			}
		}
	})
}

func (c *Run) setDurability(t *client.LedgerTopic, then func()) {
	level := proto.Durability(c.Random.IntN(3))
	raised := level == proto.DurabilitySync && t.Current < level
	if t.Certain, t.Level = false, min(t.Level, level); raised {
		t.RaisedAt = math.MaxInt64
	}
	c.Configure(t.Topic, "durability", level, func() {
		if t.Current, t.Certain = level, true; raised {
			t.RaisedAt = c.Clock.Elapsed
		}
		then()
	})
}

// grow adds a partition.
func (c *Run) grow(t *client.LedgerTopic, then func()) {
	n := len(t.Logs)
	c.Alter(t.Topic, &proto.AlterTopicRequest{Partitions: uint32(n + 1)}, func() {
		if then(); !t.Deleted {
			t.Resize(n + 1)
			t.AddLog(t.Partitions[n])
			t.Logs[n].Added = true
			c.addProducer(t.Logs[n])
			c.addConsumer(t.Logs[n])
		}
	})
}

// replace deletes a topic and creates another, sometimes with the same name.
func (c *Run) replace(t *client.LedgerTopic) {
	c.DeleteTopic(t.Topic, func() {
		next := c.newLedgerTopic()
		if c.Chance(2) {
			next.Name = t.Name
		}
		c.Create(next.Topic, func() {})
		c.addProducer(next.Logs[0])
		c.addConsumer(next.Logs[0])
	})
}

func (c *Run) recoverOnOneNode() {
	c.groups.Calm()
	c.workers.Calm()
	switch n, roll := c.Nodes[0], c.Random.IntN(4); {
	case roll == 0:
		n.Stop()
	case roll == 1 && len(c.Plan.Ends) > 0:
		n.PowerCut()
	}
	c.Await(world.HealTime, func() string { return cmp.Or(c.AllServe(), c.Changed()) })
	for _, h := range c.Histories() { // every partition must accept a batch
		c.NewProducer(h)
	}
	c.AwaitWrites(world.HealTime, 1)
}

// disconnectProducers waits until the batches that get no acknowledgment have arrived.
func (c *Run) disconnectProducers() {
	var peers []*client.Conn
	for _, w := range c.Producers {
		w.Disconnect()
		peers = append(peers, w.Conns...)
	}
	c.awaitClosed(peers)
}

// awaitClosed waits until the node has released the connections of closed peers.
func (c *Run) awaitClosed(peers []*client.Conn) {
	c.Await(world.HealTime, func() string {
		for _, w := range c.Nodes[0].Wires {
			if p, ok := w.Owner.(*client.Conn); ok && slices.Contains(peers, p) {
				return "the node keeps the closed connection of a " + p.Name
			}
		}
		return ""
	})
}

func (c *Run) checkOnOneNode() {
	for _, r := range c.Consumers {
		r.Disconnect()
	}
	c.ForgetClients()
	c.groups.Check()
	c.workers.Check()
	c.awaitExpiry()
	c.DisconnectAll()
	c.awaitClosed(c.Conns)
}

// outlivedTime is the deadline for deleting expired records. After a power cut, the broker may
// underestimate ages by the time that it cannot account for.
const outlivedTime = int64(6 * 60e9)

// awaitExpiry waits until the topics with a short retention have deleted all their records.
func (c *Run) awaitExpiry() {
	for _, l := range c.ledger.Logs {
		if l.Topic.Keeps == 0 || l.Topic.Deleted {
			continue
		}
		item := proto.ListOffsetsItem{TopicID: l.Topic.ID, Partition: l.Number, LeaderEpoch: -1}
		items := []proto.ListOffsetsItem{item, item}
		items[0].Kind, items[1].Kind = proto.OffsetKindEarliest, proto.OffsetKindLatest
		c.AskLeader(l.History, &proto.ListOffsetsRequest{Items: items}, func(m proto.Message) bool {
			r := m.(*proto.ListOffsetsResponse).Items
			return !r[0].Error.Failed() && !r[1].Error.Failed() && r[0].Offset == r[1].Offset
		})
		c.Await(outlivedTime, func() string {
			if c.Changes > 0 {
				return fmt.Sprintf("%v still has records, which are kept for %d ms", l.History, l.Topic.Keeps/1e6)
			}
			return ""
		})
	}
}
