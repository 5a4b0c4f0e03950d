package queue_test

import (
	"testing"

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
	q.settle.Ranges = ranges
	q.settled += len(ranges)
	m.Receive(&mail.Request{Kind: mail.RequestSettle, Conn: mail.ConnRef{Slot: 1}, ID: 8,
		Partition: q.ID, LeaderEpoch: -1, Received: q.Clock.Monotonic(), Body: &q.settle})
	q.Turns(2)
}

// Leasing and settling a record allocates nothing. A SETTLE allocates only its response.
func TestQueueTurnAllocatesNothing(t *testing.T) {
	for _, settings := range [][]string{{"queue.attempts", "durable"},
		{"queue.attempts", "relaxed"}} {
		q := newNullQueue(t, settings...)
		for range 3000 {
			q.turn(8)
		}
		before := q.settled
		if allocations := testing.AllocsPerRun(500, func() { q.turn(8) }); allocations > 6 {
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

// BenchmarkQueueTurn measures the shard's work for one record, from produce to individual ack.
func BenchmarkQueueTurn(b *testing.B) {
	q := newNullQueue(b)
	for b.Loop() {
		q.turn(64)
	}
	b.ReportMetric(float64(q.settled)/b.Elapsed().Seconds(), "records/s")
}
