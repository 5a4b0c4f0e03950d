// Package requests checks request and reply.
package requests

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/reply"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Run tests request/reply on one or more nodes. Requesters share a reply topic and a queue
// group responds, both using the Go client's reply package. The checks are in check.go.
type Run struct {
	*requestLedger
	replies    *client.Topic
	responders []*outbox // by the partition of the replies
}

func New(c *client.Cluster, _ *fault.Injector) *Run {
	c.Plan.Time = 8e9
	return &Run{requestLedger: &requestLedger{Cluster: c, at: map[int64]*call{}}}
}

func (r *Run) Start() {
	requests, deadLetters := r.NewQueueTopic(world.Pick(r.World, 500, 2000))
	requests.Resize(1)
	r.replies = r.NewReplicatedTopic()
	r.CreateAll(deadLetters, requests, r.replies)
	r.NewQueueGroup(requests, deadLetters)
	g := r.Queues[0]
	r.group, g.Handle = g, r.respond
	g.Watcher, g.Inspect = r.requestLedger, func(b proto.Batch) { g.EachRecord(b, r.observed) }
	g.Skippable = math.MaxInt64 // expired requests and replies leave gaps
	for _, h := range r.replies.Partitions {
		h.Skippable = math.MaxInt64
		h.Inspect = func(proto.Batch) {} // for the readers that faults add
		r.responders = append(r.responders, r.newOutbox(h))
	}
	r.newRequester()
	for i := range int64(2) {
		r.After(r.Between(0, (i+1)*3e9), r.newRequester)
	}
}

func (r *Run) Recover() {
	r.Await(world.HealTime, r.stalled)
	r.Calm = true
	r.Await(world.HealTime, func() string { return cmp.Or(r.Changed(), r.pending(), r.group.Missing()) })
}

func (r *Run) Check() {
	if r.ReadAll([]*client.Consumer{r.group.DeadLetterConsumer()}); r.Failed == nil {
		r.audit()
	}
}

// newRequester asks where a partition of the replies ends, and then reads it and sends requests.
func (r *Run) newRequester() {
	h, number := world.Pick(r.World, r.replies.Partitions...), len(r.served)
	r.served = append(r.served, 0)
	inbox, in := reply.NewInbox[*call](h.Topic.Name, h.Number), r.NewConsumer(h)
	in.Next, in.Take = -1, func(b proto.Batch) {
		h.EachRecord(b, func(record *proto.Record) {
			if k, found := inbox.Match(headersOf(record.Headers)); found {
				r.replied(k, record)
			}
		})
	}
	out, read := r.newOutbox(r.group.History), world.Pick(r.World, in.Fetch, in.Subscribe)
	r.Every(100e6, func() bool {
		if in.Next < 0 {
			in.SeekEnd()
		} else if read(); !r.Calm {
			r.request(number, inbox, out)
		}
		return true
	})
}

func (r *Run) request(requester int, inbox *reply.Inbox[*call], out *outbox) {
	timeout := world.Pick(r.World, 200e6, 1e9, 3e9, world.Never)
	k := r.newCall(requester, timeout)
	id := fmt.Sprint(r.Random.Uint64())
	out.send(k.text, inbox.Expect(id, k), k.deadline/1e6, func(at int64) { r.stored(k, at) })
	r.After(timeout, func() {
		if _, found := inbox.End(id); found {
			r.conclude(k, "timed out")
		}
	})
}

// respond acknowledges a request when its reply is stored.
func (r *Run) respond(w *client.Worker, leased proto.LeasedRange) {
	for offset := leased.BaseOffset; offset < leased.NextOffset; offset++ {
		outcome := proto.SettledRange{BaseOffset: offset, NextOffset: offset + 1,
			Attempt: leased.Attempt, Outcome: proto.SettlementAck}
		if !r.Healed && r.Chance(8) { // as by RetryAfter, often beyond the deadline
			outcome.Outcome, outcome.DelayMs = proto.SettlementNack, world.Pick[uint32](r.World, 1, 2000)
			w.Work = append(w.Work, outcome)
			continue
		}
		k := r.at[offset]
		to, err := reply.AddressOf(headersOf(k.headers), []string{r.replies.Name})
		if err != nil {
			r.Fail("%v: %v", k, err)
			return
		}
		value, failure := "re "+k.text, error(nil)
		if k.fails {
			value, failure = "", errors.New(value)
		}
		attributes, _ := proto.AttributesOf(k.headers)
		r.responders[to.Partition].send(value, to.ReplyHeaders(failure), attributes.ExpiresAt,
			func(int64) { k.replyStored, w.Work = true, append(w.Work, outcome) })
	}
}

// outbox gathers messages for the next batch of a producer.
type outbox struct {
	records []proto.Record
	stored  []func(offset int64)
}

// A batch of outboxBatchMax records fits in the smallest connection window.
const outboxBatchMax = 32

func (c *Run) newOutbox(h *client.History) *outbox {
	o := &outbox{}
	c.SendInTurn(h, func() *client.Outgoing {
		n := min(len(o.records), outboxBatchMax)
		if n == 0 {
			return nil
		}
		c.Builder.Reset(proto.CodecNone)
		c.Builder.UseAttributes()
		for _, record := range o.records[:n] {
			record.Timestamp = c.Clock.Now() / 1e6
			c.Builder.Append(&record)
		}

		stored := o.stored[:n]
		o.records, o.stored = o.records[n:], o.stored[n:]
		return &client.Outgoing{Batch: c.BuildBatch(), Acked: func(r *proto.ProduceResponse) {
			c.Count(client.CountAcks)
			for i, report := range stored {
				report(r.BaseOffset + int64(i))
			}
		}}
	})
	return o
}

func (o *outbox) send(value string, headers []proto.Header, expiresAtMs int64,
	stored func(offset int64)) {
	a := proto.Attributes{ExpiresAt: expiresAtMs}
	o.records = append(o.records,
		proto.Record{Value: []byte(value), Headers: a.AppendHeaders(headers, nil)})
	o.stored = append(o.stored, stored)
}
