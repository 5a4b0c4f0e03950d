package main

import (
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
)

// clusterTopic is the clients' view of a topic in a cluster.
type clusterTopic struct {
	name       string
	id         [16]byte
	configs    []proto.TopicConfig
	partitions []*history
	factor     int              // the lowest that it has had
	level      proto.Durability // the lowest that it has had
	forgets    bool             // retention removes records
	compacted  bool
	grouped    bool // a group has to read all of it
	letters    bool // the broker writes it
	unclean    bool // a leader did not wait for all suspect replicas
	made       bool
	deleted    bool // or about to be
}

func (t *clusterTopic) set(key string, value any) {
	t.configs = append(t.configs, proto.TopicConfig{Key: key, Value: fmt.Sprint(value)})
}

func (c *cluster) newTopic() *clusterTopic {
	t := &clusterTopic{name: fmt.Sprintf("t%d", len(c.topics)), level: proto.DurabilitySync,
		factor: max(c.factorMin, pick(c.world, 1, 2, 3, 3, 3, 3, 3, c.size))}
	for i := range 1 + c.random.IntN(3) {
		t.partitions = append(t.partitions, &history{cluster: c, topic: t, number: uint32(i),
			at: map[int64]*sentBatch{}})
	}
	c.topics = append(c.topics, t)
	return t
}

// addTopic creates a random kind of topic, and then its clients.
func (c *cluster) addTopic() {
	t := c.newTopic()
	begin := func() {
		for _, h := range t.partitions {
			for range pick(c.world, 1, 1, 2) {
				c.newWriter(h)
			}
			if c.chance(2) {
				c.newReader(h).follow()
			}
		}
	}
	switch c.random.IntN(12) {
	case 0, 1:
		t.level = pick(c.world, proto.DurabilityBatch, proto.DurabilityBatch, proto.DurabilityNone)
		t.set("durability", t.level)
	case 2:
		t.forgets = true
		t.set("retention.ms", c.between(1000, 3000))
	case 3:
		t.forgets = true
		t.set("retention.bytes", 1<<20)
	case 4:
		t.compacted = true
		t.set("cleanup.policy", "compact")
		t.set("segment.ms", 1000)
	case 5, 6, 7:
		t.grouped = true
		c.create(t, func() { begin(); c.newStreamGroup(t) })
		return
	case 8, 9:
		letters := c.newTopic()
		t.grouped, letters.letters = true, true
		t.set("dead.letter.topic", letters.name)
		t.set("queue.max.deliveries", deliveriesMax)
		t.set("queue.ack.timeout.ms", pick(c.world, 300, 2000))
		c.create(letters, func() { c.create(t, func() { begin(); c.newWorkGroup(t, letters) }) })
		return
	}
	c.create(t, begin)
}

func (c *cluster) create(t *clusterTopic, then func()) {
	c.note(fmt.Sprint("create ", t.name, t.configs), int64(t.factor))
	found := func(m proto.Message, _ *proto.Error) bool {
		if r, ok := m.(*proto.MetadataResponse); ok && !r.Topics[0].Error.Failed() {
			t.id, t.made = r.Topics[0].TopicID, true
			then()
		}
		return t.made
	}
	c.admin.insist(&proto.CreateTopicRequest{Name: t.name, Partitions: uint32(len(t.partitions)),
		Replicas: uint16(t.factor), Configs: t.configs}, func(m proto.Message,
		e *proto.Error) bool {
		if m == nil && (e == nil || e.Code != proto.CodeTopicExists) {
			if !c.hadSingle { // otherwise there may be too few nodes for a while
				c.unexpected("who creates "+t.name, e)
			}
			return false
		}
		c.admin.insist(&proto.MetadataRequest{Selection: proto.TopicSelectionNames,
			Names: []string{t.name}}, found)
		return true
	})
}

// histories returns the histories of the partitions that clients write to.
func (c *cluster) histories() (list []*history) {
	for _, t := range c.topics {
		if t.made && !t.deleted && !t.letters {
			list = append(list, t.partitions...)
		}
	}
	return list
}

// change makes, alters or deletes a topic, or trims a partition.
func (c *cluster) change() {
	list := c.histories()
	h := pick(c.world, list...)
	t := h.topic
	switch roll := c.random.IntN(30); {
	case roll == 0 && len(c.topics) < 6:
		c.addTopic()
	case t.grouped || t.compacted:
	case roll > 27:
		// From now on, the history is checked at the lower of the two levels.
		t.level = min(t.level, proto.DurabilityBatch)
		c.admin.insist(&proto.AlterTopicRequest{TopicID: t.id, Set: []proto.TopicConfig{
			{Key: "durability", Value: pick(c.world, "batch", "sync")}}},
			func(m proto.Message, _ *proto.Error) bool { return m != nil || t.deleted })
	case roll == 1 && len(list) > len(t.partitions):
		t.deleted = true
		c.deleteTopic(t)
	case roll < 8:
		c.trim(h)
	}
}

func (c *cluster) deleteTopic(t *clusterTopic) {
	c.note("delete " + t.name)
	c.admin.insist(&proto.DeleteTopicRequest{TopicID: t.id}, func(m proto.Message, e *proto.Error) bool {
		return m != nil || e != nil && e.Code == proto.CodeUnknownTopic
	})
}

func (c *cluster) trim(h *history) { c.trimTo(h, c.between(0, h.end+1)) }

func (c *cluster) trimTo(h *history, before int64) {
	p := c.admin.leaderOf(h)
	if p == nil {
		return
	}
	h.trimAsked = max(h.trimAsked, before)
	p.ask(&proto.DeleteRecordsRequest{TopicID: h.topic.id, Partition: h.number, LeaderEpoch: -1,
		BeforeOffset: before}, func(m proto.Message, _ *proto.Error) {
		if m == nil {
			c.admin.refresh(h.topic.name)
			return
		}
		c.counts.trims++
		h.note("trimmed", p, before)
		h.trimDone = max(h.trimDone, before)
	})
}

// probe asks every node for a partition's end offset. A stale leader must not return an offset
// lower than one that a client knew before the request.
func (c *cluster) probe() {
	h := pick(c.world, c.histories()...)
	end := h.end
	for _, n := range c.nodes {
		p := c.admin.to(n)
		if p == nil || len(p.asked) > 8 {
			continue
		}
		p.ask(&proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{{TopicID: h.topic.id,
			Partition: h.number, LeaderEpoch: -1, Kind: proto.OffsetKindLatest}}},
			func(m proto.Message, _ *proto.Error) {
				if r, ok := m.(*proto.ListOffsetsResponse); ok && !r.Items[0].Error.Failed() {
					h.latest(n, r.Items[0].Offset, end)
				}
			})
	}
}
