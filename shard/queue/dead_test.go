package queue_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestADeadJobIsRequeuedInPlace(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		n, id := shardtest.NewQueue(t, 10, append(settings, "retention.ms", "10m")...)
		w := n.Worker(id, 1)
		w.Lease(0)
		w.Credit(10)
		w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, 3, 5))
		w.Ack(1, 0, 3)
		w.Ack(1, 5, 10)
		shardtest.PowerLoss(n)
		queuetest.Pass(n, 5*time.Minute)
		if g := queuetest.QueueMetrics(n, id); g.DeadNow != 2 || g.Ready != 0 {
			t.Errorf("got %+v, want 2 dead jobs", g)
		}
		if s, _ := n.Owner(id).Parts(id).Offsets.Table.Get("g"); s.Offset != 10 {
			t.Errorf("the committed offset is %d, want it past the dead jobs", s.Offset)
		}

		w.Lease(-1)
		w.Credit(10)
		w.MustSettle(shardtest.Outcome(proto.SettlementRequeue, 0, 4, 5))
		shardtest.WantRecords(t, "the requeued job", w.Wait(2*time.Second), shardtest.Records(1, 4, 5))
		w.Ack(1, 4, 5)
		if results, _ := w.TrySettle(shardtest.Outcome(proto.SettlementRequeue, 0, 0, 10)); results[0].Settled != 1 {
			t.Fatalf("got %+v, want only the other dead job requeued", results)
		}
		w.NewDeliveries()
		shardtest.PowerLoss(n)
		w.Lease(-1)
		shardtest.WantRecords(t, "after a power loss", append(w.Credit(10), w.Wait(2*time.Second)...),
			shardtest.Records(2, 3, 4))
		w.Ack(2, 3, 4)
		queuetest.Pass(n, 10*time.Minute)
		queuetest.WantLogStart(n, id, "after the last ack", 10)
	})
}

func TestARequeuedJobWaitsForItsKey(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0)
	alter(n, "order=key")
	queuetest.Produce(n, id, proto.CodecNone, "aba")
	w := n.Worker(id, 1)
	w.Lease(0)
	for _, offset := range []int64{0, 2} {
		w.Credit(10)
		w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, offset, offset+1))
	}
	w.NewDeliveries()
	w.TrySettle(shardtest.Outcome(proto.SettlementRequeue, 0, 0, 3))
	queuetest.WantOffsets(t, "the first", w.Wait(time.Second), 0)
	w.Ack(1, 0, 1)
	queuetest.WantOffsets(t, "the second", w.Wait(time.Second), 2)
}

// The dead jobs that don't fit in the window are archived, unless the topic allows them to be deleted.
func TestDeadJobsBeyondTheCapacityDoNotStopTheGroup(t *testing.T) {
	const capacity, jobs = 65_536, 80_000
	for _, unfinished := range []string{"keep", "delete"} {
		n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = capacity * 64 })
		id := n.Create("jobs", 1, "retention.unfinished", unfinished).Partitions[0].ID
		shardtest.ProduceN(n, id, 8, jobs/8, 1)
		w := n.Worker(id, 1)
		w.Lease(0)
		for got := w.Credit(jobs); len(got) > 0; got = w.Wait(time.Second) {
			var ranges []proto.SettledRange
			for pair := range slices.Chunk(got, 2) { // neighbors have different reasons
				r := shardtest.Outcome(proto.SettlementReject, 1, pair[0].Offset, pair[len(pair)-1].Offset+1)
				r.Reason = "x"[:len(ranges)%2]
				ranges = append(ranges, r)
			}
			w.MustSettle(ranges...)
		}
		d, g := w.Describe(), queuetest.QueueMetrics(n, id)
		if unfinished == "keep" && (d.Dead != jobs || d.LowOffset != 0 || d.DeadPlaces[0].BaseOffset != 0 ||
			d.HighOffset != jobs || g.WindowsFull != 0) ||
			unfinished == "delete" && (d.HighOffset != jobs || d.Dead < capacity/2 || g.WindowsFull != 0) {
			t.Errorf("%s: %d jobs are dead from %d to %d, and the metrics are %+v", unfinished, d.Dead, d.LowOffset,
				d.HighOffset, g)
		}
		queuetest.EndDead(w, proto.SettlementRequeue, 0, jobs, int(d.Dead))
		if after := w.Describe(); after.Dead != 0 || after.Ready != d.Dead {
			t.Errorf("%s: after requeuing %d jobs, %d are dead and %d ready", unfinished, d.Dead, after.Dead, after.Ready)
		}
	}
}
