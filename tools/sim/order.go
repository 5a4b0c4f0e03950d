package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// orderRun tests a queue group's settings on a topic with priorities, on one or more nodes. The
// group first works through faults. After healing, it is paused, given a backlog followed by urgent
// records, and resumed during an outage of its workers' dependency. Finally, a single key fails.
// The checks are in order_audit.go.
type orderRun struct {
	*cluster
	topic *clusterTopic

	// Limits; 0 means unlimited.
	inFlight, rate, keyInFlight, keyRate int
	levels                               int
	breaker                              bool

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
)

func (w *world) runOrder() {
	c := cmp.Or(w.cluster, &cluster{world: w})
	w.groups, w.queues, w.plan.clockJumps, w.clock.wrong = nil, nil, false, 0
	w.plan.segmentBytes = 1 << 20
	if w.cluster == nil {
		w.plan.endEvery = w.between(1500e6, 4e9) // a limiter grants nothing in its first second
		w.nodes[0].start()
		c.admin = c.newClient("admin")
	}
	o := &orderRun{cluster: c, inFlight: pick(w, 0, 3, 10), rate: pick(w, 0, 0, 40),
		keyInFlight: pick(w, 0, 1, 1, 2), keyRate: pick(w, 0, 0, 4), levels: pick(w, 1, 2, 4),
		breaker: w.chance(3), keys: []string{"", "a", "b", "c", "d"}}
	// A member that stops reading for a while receives a burst of old leases.
	w.plan.stalls = w.plan.stalls && o.inFlight+o.rate == 0
	if o.begin(); w.cluster == nil {
		w.faults.begin()
	} else {
		c.beginFaults()
	}
	c.until(c.clock.monotonic+8e9, nil)
	c.heal()
	c.calm = true
	if m := w.messages; m != nil {
		// Each permit takes a round trip: at half a second the backlog would need minutes.
		m.delayMax = min(m.delayMax, 10e6)
	}
	c.until(c.clock.monotonic+outageMax, nil)
	o.drain()
	o.pauseAndResume()
	o.drain()
	o.audit()
	if o.keyInFlight == 1 && o.failed == nil && !o.queues[0].unread {
		o.failOneKey(o.queues[0])
	}
	c.shutDown()
}

func (o *orderRun) begin() {
	t, letters := o.newTopic(), o.newTopic()
	o.topic, letters.letters = t, true
	t.factor, letters.factor = min(3, len(o.nodes)), min(3, len(o.nodes))
	t.set("segment.ms", 1000) // startup restores the windows from each segment's state
	t.set("dead.letter.topic", letters.name)
	t.set("queue.max.deliveries", deliveriesMax)
	t.set("queue.ack.timeout.ms", int(orderLeaseTime/1e6))
	t.set("queue.backoff.ms", pick(o.world, 0, 100))
	t.set("queue.window.max", pick(o.world, 30, 10_000))
	t.set("queue.priorities", o.levels)
	o.create(letters, func() { o.create(t, func() {}) })
	o.set("max.in.flight", o.inFlight)
	o.set("max.rate", o.rate)
	o.set("key.max.rate", o.keyRate)
	if o.keyInFlight == 1 {
		o.set("order", "key")
	} else {
		o.set("key.max.in.flight", o.keyInFlight)
	}
	if o.breaker {
		o.set("breaker.failure.percent", 90)
		o.set("breaker.deliveries", breakerSample)
		o.set("breaker.pause.ms", int(breakerPause/1e6))
	}
	o.await(clusterHealTime, o.changed)
	o.newWorkGroup(t, letters)
	for _, g := range o.queues {
		g.inspect, g.watcher = func(proto.Batch) {}, o
	}
	o.every(200e6, func() bool {
		if !o.calm {
			o.produce(pick(o.world, t.partitions...), 1+o.random.IntN(8),
				pick(o.world, []uint8{0}, []uint8{0, 1, 2, 3})...)
		}
		if !o.calm && o.inFlight > 0 && o.chance(15) {
			o.set("max.in.flight", o.inFlight-o.random.IntN(2))
		}
		return !o.calm
	})
}

// set gives the group a setting, unless that is 0.
func (o *orderRun) set(key string, value any) {
	if value == 0 {
		return
	}
	o.note(fmt.Sprint("set ", key, "=", value))
	o.admin.insist(&proto.AlterQueueRequest{Group: o.topic.group(),
		Set: []proto.TopicConfig{{Key: key, Value: fmt.Sprint(value)}}},
		func(m proto.Message, e *proto.Error) bool {
			o.unexpected("who sets "+key, e)
			return m != nil
		})
}

// produce stores a batch at least once. The audit uses the log's actual contents.
func (o *orderRun) produce(h *history, records int, priorities ...uint8) {
	o.builder.Reset(pick(o.world, proto.CodecNone, proto.CodecSnappy))
	if priorities[len(priorities)-1] > 0 {
		o.builder.UseAttributes()
	}
	var err error
	for range records {
		attributes := proto.Attributes{Priority: pick(o.world, priorities...)}
		err = cmp.Or(err, o.builder.Append(&proto.Record{Timestamp: o.clock.Now() / 1e6,
			Key: []byte(pick(o.world, o.keys...)), Value: make([]byte, 20),
			Headers: attributes.AppendHeaders(nil, nil)}))
	}
	batch, built := o.builder.Build()
	if err = cmp.Or(err, built); err != nil {
		o.fail("build a batch: %v", err)
	}
	o.admin.insist(&proto.ProduceRequest{TopicID: h.topic.id, Partition: h.number, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: append(proto.Batch(nil), batch...)},
		func(m proto.Message, _ *proto.Error) bool {
			if r, ok := m.(*proto.ProduceResponse); ok {
				o.counts.acks++
				h.end = max(h.end, r.BaseOffset+int64(records))
			}
			return m != nil
		})
}

// drain waits until everything is stored and settled.
func (o *orderRun) drain() {
	o.await(2*clusterHealTime, func() string {
		missing := cmp.Or(o.allServe(), o.changed())
		for _, g := range o.queues {
			missing = cmp.Or(missing, g.missing())
		}
		return missing
	})
}

func (o *orderRun) pauseAndResume() {
	o.set("paused", true)
	o.await(clusterHealTime, o.changed)
	before := len(o.deliveries)
	for _, h := range o.topic.partitions {
		o.backlog = append(o.backlog, h.end)
		o.produce(h, orderBacklog, 0)
		o.await(clusterHealTime, o.changed)
		o.produce(h, 1, 3)
	}
	o.await(clusterHealTime, o.changed)
	o.killOne()
	if len(o.deliveries) > before {
		o.fail("%v is delivered while the group is paused", o.deliveries[before])
	}
	o.resumedAt, o.failing = o.clock.monotonic, o.breaker
	o.set("paused", false)
	if o.breaker {
		o.awaitThat("the breaker opens", func() bool {
			return slices.ContainsFunc(o.queues, func(g *workGroup) bool {
				return g.hold == proto.QueueHoldBreaker
			})
		})
		o.until(o.clock.monotonic+breakerPause, nil) // permits that were given run out
		o.openAt = o.clock.monotonic
		o.killOne()
	}
	o.failing, o.repairedAt = false, o.clock.monotonic
}

// failOneKey makes one record wait an hour for its retry. Before and after a kill, several windows
// of records with other keys must overtake it, but none with its key, at any priority.
func (o *orderRun) failOneKey(g *workGroup) {
	store := func(records int, priority uint8, keys ...string) (base int64) {
		o.keys = keys
		o.produce(g.history, records, priority)
		o.await(clusterHealTime, o.changed)
		return g.end - int64(records)
	}
	o.failing, o.retryDelay = true, 3600e3
	failed := store(1, 0, "fails")
	o.awaitThat("a record fails", func() bool {
		return slices.ContainsFunc(o.deliveries, func(d *leasedRecord) bool {
			return d.worker.group == g && d.offset == failed && d.confirmed
		})
	})
	o.failing = false
	waiting := []int64{store(1, 0, "fails"), store(1, 3, "fails")}
	for round := range 2 {
		if round > 0 {
			o.killOne()
		}
		next := store(orderBacklog, 0, "", "", "", "a", "b")
		o.awaitThat("other keys pass one that fails", func() bool {
			for len(g.task(next).attempts) > 0 {
				next++
			}
			return next >= g.end
		})
	}
	o.until(o.clock.monotonic+3e9, nil) // the last outcomes and dead letters are stored
	for _, offset := range waiting {
		if len(g.task(offset).attempts) > 0 {
			g.fail("reordered: record %d comes while %d of its key waits for a retry", offset,
				failed)
		}
	}
}

func (o *orderRun) killOne() {
	pick(o.world, o.nodes...).kill()
	o.until(o.clock.monotonic+outageMax, nil)
	o.await(clusterHealTime, o.allServe)
}

func (o *orderRun) awaitThat(what string, done func() bool) {
	o.await(clusterHealTime, func() string {
		if done() {
			return ""
		}
		return "it does not happen that " + what
	})
}
