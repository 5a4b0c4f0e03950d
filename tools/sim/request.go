package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/reply"
)

// requestRun tests request/reply on one or more nodes. Requesters share a reply topic and a queue
// group responds, both using the Go client's reply package. The checks are in request_audit.go.
type requestRun struct {
	*requestLedger
	replies    *clusterTopic
	responders []*outbox // by the partition of the replies
}

func (w *world) runRequests() {
	c := w.withRightClocks()
	requests, replies, letters := c.newTopic(), c.newTopic(), c.newTopic()
	for _, t := range c.topics {
		t.factor = min(3, len(c.nodes))
	}
	requests.partitions, letters.letters = requests.partitions[:1], true
	requests.set("dead.letter.topic", letters.name)
	requests.set("queue.max.deliveries", deliveriesMax)
	requests.set("queue.ack.timeout.ms", pick(w, 500, 2000))
	c.create(letters, func() { c.create(requests, func() {}) })
	c.create(replies, func() {})
	c.await(clusterHealTime, c.changed)

	c.newWorkGroup(requests, letters)
	r := &requestRun{requestLedger: newRequestLedger(c, c.queues[0]), replies: replies}
	r.group.handle = r.respond
	for _, h := range replies.partitions {
		h.inspect = func(proto.Batch) {} // for the readers that faults add
		r.responders = append(r.responders, c.newOutbox(h))
	}
	for i := range int64(3) {
		c.after(c.between(0, 1+i*3e9), r.newRequester)
	}
	w.faultsButClocks(c)
	c.await(clusterHealTime, func() string { return cmp.Or(c.allServe(), r.stalled()) })
	c.calm = true
	c.await(clusterHealTime, func() string {
		return cmp.Or(c.allServe(), c.changed(), r.unanswered(), r.group.missing())
	})
	if c.readAll([]*reader{r.group.letterReader()}); c.failed == nil {
		r.audit()
	}
	if c.shutDown(); w.cluster != nil {
		c.verifyFolders()
	}
}

// newRequester asks where a partition of the replies ends, and then reads it and sends requests.
func (r *requestRun) newRequester() {
	h, number := pick(r.world, r.replies.partitions...), len(r.served)
	r.served = append(r.served, 0)
	inbox, in := reply.NewInbox[*call](h.topic.name, h.number), r.newReader(h)
	in.next, in.take = -1, func(b proto.Batch) {
		h.eachRecord(b, func(record *proto.Record) {
			if k, found := inbox.Match(headersOf(record.Headers)); found {
				r.replied(k, record)
			}
		})
	}
	out, read := r.newOutbox(r.group.history), pick(r.world, in.fetch, in.subscribe)
	r.every(100e6, func() bool {
		if in.next < 0 {
			in.seekEnd()
		} else if read(); !r.calm {
			r.request(number, inbox, out)
		}
		return true
	})
}

func (r *reader) seekEnd() {
	h := r.history
	p := r.leaderOf(h)
	if p == nil {
		return
	}
	p.ask(&proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{{TopicID: h.topic.id,
		Partition: h.number, LeaderEpoch: -1, Kind: proto.OffsetKindLatest}}},
		func(m proto.Message, _ *proto.Error) {
			if answer, ok := m.(*proto.ListOffsetsResponse); !ok || answer.Items[0].Error.Failed() {
				r.refresh(h.topic.name)
			} else if r.next < 0 {
				r.next = answer.Items[0].Offset
			}
		})
}

func (r *requestRun) request(requester int, inbox *reply.Inbox[*call], out *outbox) {
	timeout := pick(r.world, 200e6, 1e9, 3e9, never)
	k := r.newCall(requester, timeout)
	id := fmt.Sprint(r.random.Uint64())
	out.send(k.text, inbox.Expect(id, k), k.deadline/1e6, func(at int64) { r.stored(k, at) })
	r.after(timeout, func() {
		if _, found := inbox.End(id); found {
			r.conclude(k, "timed out")
		}
	})
}

// respond acknowledges a request when its reply is stored.
func (r *requestRun) respond(w *worker, leased proto.LeasedRange) {
	for offset := leased.BaseOffset; offset < leased.NextOffset; offset++ {
		outcome := proto.SettledRange{BaseOffset: offset, NextOffset: offset + 1,
			Attempt: leased.Attempt, Outcome: proto.SettlementAck}
		if !r.healed && r.chance(8) { // as by RetryAfter, often beyond the deadline
			outcome.Outcome, outcome.DelayMs = proto.SettlementNack, pick[uint32](r.world, 1, 2000)
			w.work = append(w.work, outcome)
			continue
		}
		k := r.at[offset]
		to, err := reply.AddressOf(headersOf(k.headers), []string{r.replies.name})
		if err != nil {
			r.fail("%v: %v", k, err)
			return
		}
		value, failure := "re "+k.text, error(nil)
		if k.fails {
			value, failure = "", errors.New(value)
		}
		attributes, _ := proto.AttributesOf(k.headers)
		r.responders[to.Partition].send(value, to.ReplyHeaders(failure), attributes.ExpiresAt,
			func(int64) { k.replyStored, w.work = true, append(w.work, outcome) })
	}
}

// outbox gathers messages for the next batch of a producer.
type outbox struct {
	records []proto.Record
	stored  []func(offset int64)
}

// A batch of outboxBatchMax records fits in the smallest connection window.
const outboxBatchMax = 32

func (c *cluster) newOutbox(h *history) *outbox {
	o := &outbox{}
	c.sendInTurn(h, func() *outgoing {
		n := min(len(o.records), outboxBatchMax)
		if n == 0 {
			return nil
		}
		c.builder.Reset(proto.CodecNone)
		c.builder.UseAttributes()
		for _, record := range o.records[:n] {
			record.Timestamp = c.clock.Now() / 1e6
			c.builder.Append(&record)
		}
		batch, _ := c.builder.Build()
		stored := o.stored[:n]
		o.records, o.stored = o.records[n:], o.stored[n:]
		return &outgoing{slices.Clone(batch), func(r *proto.ProduceResponse) {
			c.counts.acks++
			for i, tell := range stored {
				tell(r.BaseOffset + int64(i))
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
