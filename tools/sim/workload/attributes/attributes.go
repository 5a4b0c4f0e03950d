// Package attributes checks deduplication and expiry.
package attributes

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Run tests deduplication and expiry on one or more nodes. Producers send duplicate IDs to
// one partition, readers reread it repeatedly, and a queue group starts late. The checks are in
// check.go.
type Run struct {
	*client.Cluster
	log            *client.History
	window, ttl    int64 // the topic's settings, in nanoseconds
	expiredAreDead bool  // expired messages are dead-lettered
	sent           []*sentMessage
	pending        int             // batches without a response
	passed         map[int64]int64 // by offset: when a reader first skipped it
	groupBegan     int64
}

func New(c *client.Cluster, _ *fault.Injector) *Run {
	c.Plan.Time = 8e9
	return &Run{Cluster: c, window: world.Pick(c.World, 2e9, world.Never), ttl: world.Pick(c.World, 1500e6, world.Never),
		expiredAreDead: c.Chance(2), passed: map[int64]int64{}}
}

func (a *Run) Start() {
	deadLetters := a.createTopics()
	for range 3 {
		a.produce()
	}
	a.Every(1e9, a.readFromStart)
	a.Changes++
	a.After(a.Between(0, 5e9), func() {
		a.Changes--
		a.groupBegan = a.Clock.Now()
		a.NewQueueGroup(a.log.Topic, deadLetters)
	})
}

func (a *Run) Recover() {
	a.Calm = true
	a.Await(world.HealTime, a.Changed)
	a.Await(world.HealTime, func() string {
		if a.pending > 0 {
			return fmt.Sprint("a batch is not acknowledged; last error: ", a.log.LastError)
		}
		return a.Queues[0].Missing()
	})
}

func (a *Run) Check() { a.audit(a.Queues[0]) }

func (a *Run) createTopics() (deadLetters *client.Topic) {
	t, deadLetters := a.NewQueueTopic(300)
	t.Resize(1)
	t.Expires = true
	a.log = t.Partitions[0]
	a.log.Skippable = math.MaxInt64 // duplicates and expired messages leave gaps, which the audit checks
	a.log.Inspect = func(b proto.Batch) { a.observed(b, 0) }
	t.Set("dedup.window.ms", a.window/1e6)
	t.Set("segment.ms", 1000) // startup restores the IDs from each segment's state

	if a.ttl != world.Never {
		t.Set("message.ttl.ms", a.ttl/1e6)
	}
	if a.expiredAreDead {
		t.Set("queue.expired", "dead-letter")
	}
	a.CreateAll(deadLetters, t)
	return deadLetters
}

func (a *Run) produce() {
	a.SendInTurn(a.log, func() *client.Outgoing {
		if a.Calm {
			return nil
		}
		batch, messages := a.nextBatch()
		return &client.Outgoing{Batch: batch, Acked: func(r *proto.ProduceResponse) { a.acked(messages, r) }}
	})
}

func (a *Run) nextBatch() (proto.Batch, []*sentMessage) {
	now, first, plain, bytes := a.Clock.Now(), len(a.sent), a.Chance(6), 8
	if a.Builder.Reset(proto.CodecSnappy); !plain {
		a.Builder.UseAttributes()
	}
	if a.Chance(40) {
		bytes = 20 << 10 // written without a copy if enough remains
	}
	for range 1 + a.Random.IntN(8) {
		m := &sentMessage{sentAt: now, expiresAt: now + world.Never, original: -1, shownAt: -1}
		var attributes proto.Attributes
		if !plain && !a.Chance(5) {
			m.id = fmt.Sprint(a.Random.IntN(4 + len(a.sent)/2))
			attributes.ID = []byte(m.id)
		}
		if !plain && a.Chance(2) {
			m.expiresAt = now + a.Between(-1e9, 4e9)
			attributes.ExpiresAt = m.expiresAt / 1e6
		}
		value := make([]byte, bytes)
		binary.BigEndian.PutUint64(value, uint64(len(a.sent)))
		a.Builder.Append(&proto.Record{Timestamp: now / 1e6, Value: value,
			Headers: attributes.AppendHeaders(nil, nil)})
		a.sent = append(a.sent, m)
	}
	batch, _ := a.Builder.Build()
	a.pending++
	return slices.Clone(batch), a.sent[first:]
}

// readFromStart adds a reader for some seconds.
func (a *Run) readFromStart() bool {
	r, until := a.lateReader(), a.Clock.Elapsed+2e9
	r.AnyReplica = len(a.Nodes) > 1 && a.Chance(3)
	read := world.Pick(a.World, r.Fetch, r.Subscribe)
	a.Every(50e6, func() bool {
		read()
		return a.Clock.Elapsed < until
	})
	return !a.Calm
}

func (a *Run) lateReader() *client.Consumer {
	r, began := a.NewConsumer(a.log), a.Clock.Now()
	r.Take = func(b proto.Batch) {
		offsets := a.observed(b, began)
		for offset := r.Next; offset < b.NextOffset(); offset++ {
			if !slices.Contains(offsets, offset) {
				a.passed[offset] = cmp.Or(a.passed[offset], a.Clock.Now())
			}
		}
	}
	return r
}
