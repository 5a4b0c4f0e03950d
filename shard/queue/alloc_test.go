package queue_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// nullQueue is a NullDiskNode with a member that settles each record individually.
type nullQueue struct {
	*shardtest.NullDiskNode
	settle   mail.Settle
	response proto.SettleResponse
	settled  int
	nackEven bool   // nack the jobs at even offsets
	prepare  func() // if set, it is called before each batch is produced
}

func newNullQueue(t testing.TB, settings ...string) *nullQueue {
	q := &nullQueue{NullDiskNode: shardtest.NewNullDisk(t, settings...)}
	q.Outs[0].Batches = true
	m := q.Machines[0]
	m.Receive(&mail.Request{Kind: mail.RequestLease, Conn: mail.ConnRef{Slot: 1}, ID: 7,
		Partition: q.ID, LeaderEpoch: -1, Received: q.Clock.Monotonic(),
		Body: &mail.Lease{Group: "g", Member: "m", Owner: 1}})
	q.Turns(10)
	m.Receive(&mail.Request{Kind: mail.RequestLeaseCredit, Conn: mail.ConnRef{Slot: 1}, ID: 7,
		Records: 1 << 30})
	q.settle = mail.Settle{Group: "g", Member: "m", Ranges: make([]proto.SettledRange, 0, 4096)}
	return q
}

// turn produces a number of batches, and settles the delivered records.
func (q *nullQueue) turn(batches int) {
	for range batches {
		if q.prepare != nil {
			q.prepare()
		}
		q.Produce()
	}
	q.Turns(3)
	m, out := q.Machines[0], q.Outs[0]
	ranges := q.settle.Ranges[:0]
	for i, batches := range out.Out {
		for _, r := range batches.Owner.(*queue.Grant).Leased().Ranges {
			for o := r.BaseOffset; o < r.NextOffset; o++ {
				ranges = append(ranges, proto.SettledRange{BaseOffset: o, NextOffset: o + 1,
					Attempt: r.Attempt})
				if q.nackEven && o%2 == 0 {
					ranges[len(ranges)-1].Outcome = proto.SettlementNack
				}
			}
		}
		m.Receive(&mail.Request{Kind: mail.RequestReturn, Batches: batches})
		out.Out[i] = nil
	}
	out.Out = out.Out[:0]
	q.settle.Ranges, q.settle.Response = ranges, nil
	if !q.nackEven {
		q.response.Ranges = slices.Grow(q.response.Ranges[:0], len(ranges))[:len(ranges)]
		clear(q.response.Ranges)
		q.settle.Response = &q.response
	}
	q.settled += len(ranges)
	m.Receive(&mail.Request{Kind: mail.RequestSettle, Conn: mail.ConnRef{Slot: 1}, ID: 8,
		Partition: q.ID, LeaderEpoch: -1, Received: q.Clock.Monotonic(), Body: &q.settle})
	q.Turns(2)
}

// Leasing and acking jobs allocates nothing.
func TestQueueTurnAllocatesNothing(t *testing.T) {
	for _, settings := range [][]string{{"queue.attempts", "durable"},
		{"queue.attempts", "relaxed"}} {
		q := newNullQueue(t, settings...)
		for range 3000 {
			q.turn(8)
		}
		before := q.settled
		if allocations := testing.AllocsPerRun(500, func() { q.turn(8) }); allocations != 0 {
			t.Errorf("%v: %v allocations per turn of 32 records", settings, allocations)
		}
		if got := q.settled - before; got < 501*32-64 {
			t.Errorf("%v: %d records were settled", settings, got)
		}
		w := q.Machines[0].Parts(q.ID).Offsets.Table.Window("g")
		if end := q.Machines[0].Parts(q.ID).HighWatermark(); w.Low() < int64(end-core.Offset(64)) {
			t.Errorf("%v: low %d of %d", settings, w.Low(), end)
		}
	}
}

func TestSettleReturnsAReusableBodyOnlyWithItsResults(t *testing.T) {
	for _, timesOut := range []bool{false, true} {
		n, id := shardtest.NewQueue(t, 10)
		w := n.Worker(id, 1)
		w.Lease(0)
		w.Credit(2)
		w.NewDeliveries()
		body := &mail.Settle{Group: "g", Member: w.Name,
			Ranges:   []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, 0, 2)},
			Response: &proto.SettleResponse{Ranges: make([]proto.SettledResult, 1)}}
		r := w.Request(mail.RequestSettle)
		r.ID, r.Body, r.Wait = 5, body, int64(time.Second)
		n.Held = timesOut
		n.Send(&r)
		n.Turn()
		if timesOut {
			n.Clock.Advance(2 * time.Second)
			n.Turn()
		}
		n.Held = false
		got := w.RunUntilIdle()
		if len(got) != 1 || (got[0].Err != nil) != timesOut || (got[0].Body == body) == timesOut ||
			body.Response.Ranges[0].Settled != 2 {
			t.Errorf("timeout %v: got %+v and %+v, want 2 acked jobs, and either an error or the body", timesOut, got, body.Response)
		}
	}
}

// BenchmarkQueueTurn measures the shard's work for one record, from produce to individual ack.
func BenchmarkQueueTurn(b *testing.B) {
	q := newNullQueue(b)
	for b.Loop() {
		q.turn(64)
	}
	b.ReportMetric(float64(q.settled)/b.Elapsed().Seconds(), "records/s")
}
