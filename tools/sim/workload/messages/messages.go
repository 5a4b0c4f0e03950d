// Package messages produces to and consumes from topics with random settings.
package messages

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/workload/groups"
	"github.com/pulsemq/pulsemq/tools/sim/workload/queues"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Extras are the workloads that add clients to the messages workload.
type Extras struct{ Groups, Queues, Kafka bool }

// Run has producers and consumers on topics with random settings, while an admin changes the
// topics.
type Run struct {
	*client.Cluster
	faults *fault.Injector
	extras Extras

	// These exist only on a single node.
	ledger   *client.Ledger
	groups   *groups.Run // nil if the run has none
	workers  *queues.Run // likewise
	altering map[*client.LedgerTopic]bool
}

// These rolls select a kind of topic.
const (
	streamRoll = 5
	queueRoll  = 8
	topicRolls = 12
)

func New(c *client.Cluster, f *fault.Injector, with Extras) *Run {
	m := &Run{Cluster: c, faults: f, extras: with, altering: map[*client.LedgerTopic]bool{}}
	c.Plan.Kafka = c.Plan.Kafka || with.Kafka
	if c.Clustered {
		return m
	}
	m.ledger, c.Paces = c.NewLedger(), []int64{1e6, 10e6, 60e6}

	var retention int64
	if c.Chance(3) || with.Groups {
		if c.Chance(3) && !c.Plan.Combined && !with.Kafka {
			retention = c.Between(200, 1700)
		}
		m.groups = groups.New(m.ledger, retention)
	}
	if c.Chance(3) || with.Queues {
		m.workers = queues.New(m.ledger, retention > 0)
	}
	c.Plan.NoWorkers = m.workers == nil && !c.Plan.Combined
	return m
}

func (c *Run) Start() {
	if c.extras.Kafka {
		c.addKafkaTopic()
		c.addExpiringTopic()
		c.addMixedTopic()
	}
	if !c.Clustered {
		c.startOnOneNode()
		return
	}
	for range 1 + c.Random.IntN(3) {
		c.addTopic(c.Random.IntN(topicRolls))
	}
	if c.extras.Groups {
		c.addTopic(streamRoll)
	}
	if c.extras.Queues {
		c.addTopic(queueRoll)
	}
	if c.Messages == nil {
		c.Await(4e9, c.Changed) // without faults, no request waits for a timeout
	}
	c.Await(world.HealTime, c.Changed) // messages between shards are unreliable from the start
	c.faults.During(func() {
		c.Repeat(50e6, 600e6, c.change)
		c.Repeat(10e6, 100e6, c.probe)
	})
}

// Recover waits until every partition accepts batches again. A cluster must then survive one more
// fault, and a single node a restart.
func (c *Run) Recover() {
	if !c.Clustered {
		c.recoverOnOneNode()
		return
	}
	c.Await(world.HealTime, c.Changed)
	if !c.HasCutLink() { // a new replica on the far end of that link has to wait
		c.Once(client.AtRest, func() {})
	}
	c.Await(world.HealTime, c.Changed)
	c.AwaitWrites(world.HealTime, 1)
	c.Await(world.HealTime, c.Settled)
	c.lastingFault()
}

func (c *Run) Check() {
	c.Calm = true
	if c.Await(world.HealTime, c.Written); !c.Clustered {
		c.disconnectProducers()
	}
	c.AuditLogs()
	c.Await(world.HealTime, c.Consumed)
	var deadLetters []*client.Consumer
	for _, g := range c.Queues {
		deadLetters = append(deadLetters, g.DeadLetterConsumer())
	}
	c.ReadAll(deadLetters)
	for _, g := range c.Queues {
		g.AuditJobs()
	}
	if !c.Clustered {
		c.checkOnOneNode()
	}
}

// addTopic creates the kind of topic that a roll below topicRolls selects, and then its clients.
func (c *Run) addTopic(roll int) {
	t := c.NewTopic()
	begin := func() {
		for _, h := range t.Partitions {
			for range world.Pick(c.World, 1, 1, 2) {
				c.NewProducer(h)
			}
			if c.Chance(2) {
				c.NewConsumer(h).Follow()
			}
		}
	}
	switch roll {
	case 0, 1:
		t.Level = world.Pick(c.World, proto.DurabilityBatch, proto.DurabilityBatch, proto.DurabilityNone)
		t.Set("durability", t.Level)
	case 2:
		t.Expires = true
		t.Set("retention.ms", c.Between(1000, 3000))
	case 3:
		t.Expires = true
		t.Set("retention.bytes", 1<<20)
	case 4:
		t.Compacted = true
		t.Set("cleanup.policy", "compact")
		t.Set("segment.ms", 1000)
	case streamRoll, 6, 7:
		t.Grouped = true
		c.Create(t, func() { begin(); c.NewStreamGroup(t) })
		return
	case queueRoll, 9:
		deadLetters := c.NewTopic()
		t.SetQueue(deadLetters, world.Pick(c.World, 300, 2000))
		c.Create(deadLetters, func() { c.Create(t, func() { begin(); c.NewQueueGroup(t, deadLetters) }) })
		return
	}
	t.Trimmable, t.Deletable = !t.Compacted, !t.Compacted
	c.Create(t, begin)
}

// addKafkaTopic creates a topic that Kafka clients write and read. Its partitions have the same
// histories, and so the same checks, as those of native clients.
func (c *Run) addKafkaTopic() {
	t := c.NewTopic()
	t.Name, t.Grouped = "kafka", true
	c.Create(t, func() {
		var all []*client.Consumer
		for _, h := range t.Partitions {
			c.NewKafkaProducer(h)
			if c.Chance(2) {
				c.NewKafkaProducer(h)
			} else {
				c.NewProducer(h)
			}
			c.FollowKafka(c.NewConsumer(h))
			all = append(all, c.NewConsumer(h))
		}
		c.FollowKafka(all...)
		c.NewKafkaGroup(t)
	})
}

// addMixedTopic creates a topic whose partitions move between SDK and Kafka consumers.
func (c *Run) addMixedTopic() {
	t := c.NewTopic()
	t.Name, t.Grouped = "mixed", true
	t.Resize(3)
	c.Create(t, func() {
		for _, h := range t.Partitions {
			c.NewProducer(h)
		}
		c.NewMixedGroup(t)
	})
}

// addExpiringTopic creates a topic whose oldest records Kafka clients look up and read while retention deletes them.
func (c *Run) addExpiringTopic() {
	t := c.NewTopic()
	t.Name, t.Expires, t.Trimmable = "expiring", true, true
	t.Set("retention.ms", c.Between(1000, 2000))
	c.Create(t, func() {
		c.NewProducer(t.Partitions[0])
		c.AddOnlookers(t.Partitions[0])
	})
}

// change creates, alters or deletes a topic, or trims a partition.
func (c *Run) change() {
	list, roll := c.Histories(), c.Random.IntN(30)
	if len(list) == 0 || roll == 0 && len(c.Topics) < 6 {
		c.addTopic(c.Random.IntN(topicRolls))
		return
	}
	switch h := world.Pick(c.World, list...); {
	case !h.Topic.Trimmable:
	case roll > 27 && !h.Topic.Tiered:
		// From now on, the history is checked at the lower of the two levels.
		h.Topic.Level = min(h.Topic.Level, proto.DurabilityBatch)
		c.Configure(h.Topic, "durability", world.Pick(c.World, "batch", "sync"), func() {})
	case roll == 1 && len(list) > len(h.Topic.Partitions):
		c.DeleteTopic(h.Topic, func() {})
	case roll < 8:
		c.Trim(h)
	}
}

// probe asks every node for a partition's end offset. A stale leader must not return an offset
// lower than one that a client knew before the request.
func (c *Run) probe() {
	list := c.Histories()
	if len(list) == 0 {
		return
	}
	h := world.Pick(c.World, list...)
	end := h.End
	for _, n := range c.Nodes {
		p := c.Admin.ConnTo(n)
		if p == nil || len(p.Calls) > 8 {
			continue
		}
		p.Request(&proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{{TopicID: h.Topic.ID,
			Partition: h.Number, LeaderEpoch: -1, Kind: proto.OffsetKindLatest}}},
			func(m proto.Message, _ *proto.Error) {
				if r, ok := m.(*proto.ListOffsetsResponse); ok && !r.Items[0].Error.Failed() {
					h.Latest(n, r.Items[0].Offset, end)
				}
			})
	}
}

// lastingFault takes down a node, or one direction of a link, until the others serve without it.
// This also exposes the data on former followers.
func (c *Run) lastingFault() {
	if c.Failed != nil || c.HasCutLink() {
		return
	}
	n := world.Pick(c.World, c.Nodes...)
	c.Note("lasting fault", int64(n.ID))
	if c.Chance(3) {
		c.Cut(n, c.faults.Other(n), 3*client.FailoverTime)
		// Depose a leader while nothing is being written, so that it does not find out through
		// producers.
		c.Sleep(3e9)
		for _, w := range c.Producers {
			clear(w.Leaders)
		}
	} else {
		n.KeptDown, n.Dark = true, c.Chance(3)
		n.Kill()
	}
	c.AwaitWrites(client.FailoverTime, 3)
	c.AwaitConsumers(client.FailoverTime, 3)
	n.KeptDown = n.Leaves
	c.Heal()
	c.Await(world.HealTime, c.AllServe)
	c.AwaitWrites(world.HealTime, 1)
}
