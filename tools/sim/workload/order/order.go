// Package order checks a queue group's order, limits, priorities and filter.
package order

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Run tests a queue group's settings on a topic with priorities, on one or more nodes. The
// group first works through faults. After healing, it is paused, given a backlog followed by urgent
// records, and resumed during an outage of its workers' dependency. Finally, a single key fails.
// The checks are in check.go.
type Run struct {
	*client.Cluster
	topic *client.Topic

	// Limits; 0 means unlimited.
	inFlight, rate, keyInFlight, keyRate int
	levels                               int
	breaker                              bool
	filtered                             bool // the group skips the key skippedKey

	deliveries []*leasedRecord // in the order of their arrival
	backlog    []int64         // start offset, by partition
	resumedAt  int64           // when the resume was first requested
	failing    bool            // every delivery fails
	retryDelay uint32          // for those failures, in milliseconds
	keys       []string        // the keys used for records

	openAt, repairedAt int64 // when the breaker was seen to be open, and the outage ended
}

const (
	orderLeaseTime = 1e9
	orderBacklog   = 100 // records per partition
	breakerSample  = 10
	breakerPause   = 500e6
	skippedKey     = "d"
)

func New(c *client.Cluster, _ *fault.Injector) *Run {
	w := c.World
	o := &Run{Cluster: c, inFlight: world.Pick(w, 0, 3, 10), rate: world.Pick(w, 0, 0, 40),
		keyInFlight: world.Pick(w, 0, 1, 1, 2), keyRate: world.Pick(w, 0, 0, 4), levels: world.Pick(w, 1, 2, 4),
		breaker: w.Chance(3), keys: []string{"", "a", "b", "c", skippedKey}, filtered: w.Seed%2 == 0}
	w.Plan.Time, w.Plan.EndEvery = 8e9, w.Between(1500e6, 4e9) // a limiter grants nothing in its first second
	// A member that stops reading for a while receives a burst of old leases.
	w.Plan.Stalls = w.Plan.Stalls && o.inFlight+o.rate == 0
	return o
}

func (o *Run) Recover() {
	o.Calm = true
	if m := o.Messages; m != nil {
		// Each permit takes a round trip: at half a second the backlog would need minutes.
		m.DelayMax = min(m.DelayMax, 10e6)
	}
	o.Sleep(world.OutageMax)
	o.drain()
}

func (o *Run) Check() {
	o.pauseAndResume()
	o.drain()
	o.audit()
	if o.keyInFlight == 1 && o.Failed == nil {
		o.failOneKey(o.Queues[0])
	}
}

func (o *Run) Start() {
	t, deadLetters := o.NewQueueTopic(orderLeaseTime / 1e6)
	o.topic = t
	t.Set("segment.ms", 1000) // startup restores the windows from each segment's state

	t.Set("queue.backoff.ms", world.Pick(o.World, 0, 100))
	t.Set("queue.window.max", world.Pick(o.World, 30, 10_000))
	t.Set("queue.priorities", o.levels)
	o.Create(deadLetters, func() { o.Create(t, func() {}) })
	o.set("max.in.flight", o.inFlight)
	o.set("max.rate", o.rate)
	o.set("key.max.rate", o.keyRate)
	if o.keyInFlight == 1 {
		o.set("order", "key")
	} else {
		o.set("key.max.in.flight", o.keyInFlight)
	}
	if o.filtered {
		o.set("filter", `key="" or key=a or key=b.# or key=c or key=fails`)
	}
	if o.breaker {
		o.set("breaker.failure.percent", 90)
		o.set("breaker.deliveries", breakerSample)
		o.set("breaker.pause.ms", int(breakerPause/1e6))
	}
	o.Await(world.HealTime, o.Changed)
	o.NewQueueGroup(t, deadLetters)
	for _, g := range o.Queues {
		g.Inspect, g.Watcher = func(proto.Batch) {}, o
	}
	o.Every(200e6, func() bool {
		if !o.Calm {
			o.produce(world.Pick(o.World, t.Partitions...), 1+o.Random.IntN(8),
				world.Pick(o.World, []uint8{0}, []uint8{0, 1, 2, 3})...)
		}
		if !o.Calm && o.inFlight > 0 && o.Chance(15) {
			o.set("max.in.flight", o.inFlight-o.Random.IntN(2))
		}
		return !o.Calm
	})
}

// set gives the group a setting, unless that is 0.
func (o *Run) set(key string, value any) {
	if value == 0 {
		return
	}
	o.Note(fmt.Sprint("set ", key, "=", value))
	o.Admin.Retry(&proto.AlterQueueRequest{Group: o.topic.Group(), AllowDataLoss: true,
		Set: []proto.TopicConfig{{Key: key, Value: fmt.Sprint(value)}}},
		func(m proto.Message, e *proto.Error) bool {
			o.Unexpected("who sets "+key, e)
			return m != nil
		})
}

// produce stores a batch at least once. The audit uses the log's actual contents.
func (o *Run) produce(h *client.History, records int, priorities ...uint8) {
	o.Builder.Reset(world.Pick(o.World, proto.CodecNone, proto.CodecSnappy))
	if priorities[len(priorities)-1] > 0 {
		o.Builder.UseAttributes()
	}

	for range records {
		attributes := proto.Attributes{Priority: world.Pick(o.World, priorities...)}
		o.AppendRecord(&proto.Record{Timestamp: o.Clock.Now() / 1e6,
			Key: []byte(world.Pick(o.World, o.keys...)), Value: make([]byte, 20),
			Headers: attributes.AppendHeaders(nil, nil)})
	}
	o.Admin.Retry(&proto.ProduceRequest{TopicID: h.Topic.ID, Partition: h.Number, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: o.BuildBatch()},
		func(m proto.Message, _ *proto.Error) bool {
			if r, ok := m.(*proto.ProduceResponse); ok {
				o.Count(client.CountAcks)
				h.End = max(h.End, r.BaseOffset+int64(records))
			}
			return m != nil
		})
}

// drain waits until everything is stored and settled.
func (o *Run) drain() {
	o.Await(2*world.HealTime, func() string {
		missing := cmp.Or(o.AllServe(), o.Changed())
		for _, g := range o.Queues {
			missing = cmp.Or(missing, g.Missing())
		}
		return missing
	})
}

func (o *Run) pauseAndResume() {
	o.set("paused", true)
	o.Await(world.HealTime, o.Changed)
	before := len(o.deliveries)
	for _, h := range o.topic.Partitions {
		o.backlog = append(o.backlog, h.End)
		o.produce(h, orderBacklog, 0)
		o.Await(world.HealTime, o.Changed)
		keys := o.keys
		o.keys = keys[:len(keys)-1] // the urgent record must pass the filter
		o.produce(h, 1, 3)
		o.keys = keys
	}
	o.Await(world.HealTime, o.Changed)
	o.KillOne(world.Pick(o.World, o.Nodes...))
	if len(o.deliveries) > before {
		o.Fail("%v is delivered while the group is paused", o.deliveries[before])
	}
	o.resumedAt, o.failing = o.Clock.Elapsed, o.breaker
	o.set("paused", false)
	if o.breaker {
		o.awaitThat("the breaker opens", func() bool {
			return slices.ContainsFunc(o.Queues, func(g *client.QueueGroup) bool {
				return g.Hold == proto.QueueHoldBreaker
			})
		})
		o.Sleep(breakerPause) // permits that were given run out
		o.openAt = o.Clock.Elapsed
		o.KillOne(world.Pick(o.World, o.Nodes...))
	}
	o.failing, o.repairedAt = false, o.Clock.Elapsed
}

// failOneKey makes one record wait an hour for its retry. Before and after a kill, several windows
// of records with other keys must overtake it, but none with its key, at any priority.
func (o *Run) failOneKey(g *client.QueueGroup) {
	store := func(records int, priority uint8, keys ...string) (base int64) {
		o.keys = keys
		o.produce(g.History, records, priority)
		o.Await(world.HealTime, o.Changed)
		return g.End - int64(records)
	}
	o.failing, o.retryDelay = true, 3600e3
	failed := store(1, 0, "fails")
	o.awaitThat("a record fails", func() bool {
		return slices.ContainsFunc(o.deliveries, func(d *leasedRecord) bool {
			return d.worker.Group == g && d.offset == failed && d.confirmed
		})
	})
	o.failing = false
	waiting := []int64{store(orderBacklog, 0, "fails"), store(1, 3, "fails")} // enough for a filter of keys
	for round := range 2 {
		if round > 0 {
			o.KillOne(world.Pick(o.World, o.Nodes...))
			waiting = append(waiting, store(1, 0, "fails"))
		}
		next := store(orderBacklog, 0, "", "", "", "a", "b")
		o.awaitThat("other keys pass one that fails", func() bool {
			for len(g.Job(next).Attempts) > 0 {
				next++
			}
			return next >= g.End
		})
	}
	o.Sleep(3e9) // the last outcomes and dead letters are stored
	for _, offset := range waiting {
		if len(g.Job(offset).Attempts) > 0 {
			g.Fail("reordered: record %d comes while %d of its key waits for a retry", offset,
				failed)
		}
	}
}

func (o *Run) awaitThat(what string, done func() bool) {
	o.Await(world.HealTime, func() string {
		if done() {
			return ""
		}
		return "it does not happen that " + what
	})
}
