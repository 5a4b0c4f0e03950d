package main

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// attributeRun tests deduplication and expiry on one or more nodes. Producers send duplicate IDs to
// one partition, readers reread it repeatedly, and a queue group starts late. The checks are in
// attributes_audit.go.
type attributeRun struct {
	*cluster
	log         *history
	window, ttl int64 // the topic's settings, in nanoseconds
	deadLetters bool  // expired messages are dead-lettered
	sent        []*sentMessage
	unanswered  int             // batches without a response
	passed      map[int64]int64 // by offset: when a reader first skipped it
	groupBegan  int64
}

// never is a duration longer than any run.
const never = int64(3600e9)

func (w *world) runAttributes() {
	c := w.withRightClocks()
	a := &attributeRun{cluster: c, window: pick(w, 2e9, never), ttl: pick(w, 1500e6, never),
		deadLetters: w.chance(2), passed: map[int64]int64{}}
	letters := a.createTopics()
	c.await(clusterHealTime, c.changed)
	for range 3 {
		a.produce()
	}
	c.every(1e9, a.readFromStart)
	c.after(c.between(0, 5e9), func() {
		a.groupBegan = c.clock.Now()
		c.newWorkGroup(a.log.topic, letters)
	})
	w.faultsButClocks(c)
	c.calm = true
	c.await(clusterHealTime, func() string {
		if a.unanswered > 0 {
			return fmt.Sprint("a batch is not acknowledged; last error: ", a.log.lastError)
		}
		return cmp.Or(c.allServe(), c.changed(), c.queues[0].missing())
	})
	if c.failed == nil {
		a.audit(c.queues[0])
	}
	c.shutDown()
	if w.cluster != nil {
		c.verifyFolders()
	}
}

// withRightClocks starts a run with accurate clocks, on one or more nodes.
func (w *world) withRightClocks() *cluster {
	c := cmp.Or(w.cluster, &cluster{world: w})
	// Expiry times are predictable only while the clocks are roughly correct.
	w.groups, w.queues, w.plan.clockJumps, w.clock.wrong = nil, nil, false, 0
	w.plan.segmentBytes = 1 << 20
	if w.cluster == nil {
		w.nodes[0].start()
		c.admin = c.newClient("admin")
	}
	return c
}

// faultsButClocks injects faults other than clock faults for a few seconds, then heals them.
func (w *world) faultsButClocks(c *cluster) {
	if w.cluster == nil {
		w.faults.begin()
	} else {
		c.kinds = append(slices.DeleteFunc(c.kinds, func(f clusterFault) bool {
			return f.name == "clock" || f.name == "date"
		}), clusterFaults[0])
		c.beginFaults()
	}
	c.until(c.clock.monotonic+8e9, nil)
	c.heal()
}

func (a *attributeRun) createTopics() (letters *clusterTopic) {
	t, letters := a.newTopic(), a.newTopic()
	t.partitions, letters.letters = t.partitions[:1], true
	t.factor, letters.factor = min(3, len(a.nodes)), min(3, len(a.nodes))
	a.log = t.partitions[0]
	a.log.inspect = func(b proto.Batch) { a.shown(b, 0) }
	t.set("dedup.window.ms", a.window/1e6)
	t.set("segment.ms", 1000) // startup restores the IDs from each segment's state
	t.set("dead.letter.topic", letters.name)
	t.set("queue.max.deliveries", deliveriesMax)
	t.set("queue.ack.timeout.ms", 300)
	if a.ttl != never {
		t.set("message.ttl.ms", a.ttl/1e6)
	}
	if a.deadLetters {
		t.set("queue.expired", "dead-letter")
	}
	a.create(letters, func() { a.create(t, func() {}) })
	return letters
}

func (a *attributeRun) produce() {
	a.sendInTurn(a.log, func() *outgoing {
		if a.calm {
			return nil
		}
		batch, messages := a.nextBatch()
		return &outgoing{batch, func(r *proto.ProduceResponse) { a.acked(messages, r) }}
	})
}

func (a *attributeRun) nextBatch() (proto.Batch, []*sentMessage) {
	now, first, plain, bytes := a.clock.Now(), len(a.sent), a.chance(6), 8
	if a.builder.Reset(proto.CodecSnappy); !plain {
		a.builder.UseAttributes()
	}
	if a.chance(40) {
		bytes = 20 << 10 // written without a copy if enough remains
	}
	for range 1 + a.random.IntN(8) {
		m := &sentMessage{sentAt: now, expiresAt: now + never, original: -1, shownAt: -1}
		var attributes proto.Attributes
		if !plain && !a.chance(5) {
			m.id = fmt.Sprint(a.random.IntN(4 + len(a.sent)/2))
			attributes.ID = []byte(m.id)
		}
		if !plain && a.chance(2) {
			m.expiresAt = now + a.between(-1e9, 4e9)
			attributes.ExpiresAt = m.expiresAt / 1e6
		}
		value := make([]byte, bytes)
		binary.BigEndian.PutUint64(value, uint64(len(a.sent)))
		a.builder.Append(&proto.Record{Timestamp: now / 1e6, Value: value,
			Headers: attributes.AppendHeaders(nil, nil)})
		a.sent = append(a.sent, m)
	}
	batch, _ := a.builder.Build()
	a.unanswered++
	return slices.Clone(batch), a.sent[first:]
}

// readFromStart adds a reader for some seconds.
func (a *attributeRun) readFromStart() bool {
	r, until := a.lateReader(), a.clock.monotonic+2e9
	r.anyReplica = len(a.nodes) > 1 && a.chance(3)
	read := pick(a.world, r.fetch, r.subscribe)
	a.every(50e6, func() bool {
		read()
		return a.clock.monotonic < until
	})
	return !a.calm
}

func (a *attributeRun) lateReader() *reader {
	r, began := a.newReader(a.log), a.clock.Now()
	r.take = func(b proto.Batch) {
		offsets := a.shown(b, began)
		for offset := r.next; offset < b.NextOffset(); offset++ {
			if !slices.Contains(offsets, offset) {
				a.passed[offset] = cmp.Or(a.passed[offset], a.clock.Now())
			}
		}
	}
	return r
}
