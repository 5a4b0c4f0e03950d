package queue_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// queue.window.max limits the jobs in flight. A slow job takes one place, however many pass it.
func TestQueueWindow(t *testing.T) {
	n, id := shardtest.NewQueue(t, 100, "queue.window.max", "20")
	w := n.Worker(id, 1)
	w.Lease(0)
	shardtest.WantRecords(t, "a full window", w.Credit(50), shardtest.Records(1, 0, 20))
	w.Ack(1, 1, 20)
	w.RunUntilIdle()
	shardtest.WantRecords(t, "past the slow job", w.NewDeliveries(), shardtest.Records(1, 20, 39))
	if d := w.Describe(); d.WindowRecords != 20 || d.WindowRecordsMax != 20 || d.Available != 0 ||
		d.Blockers[0].Offset != 0 || d.Blockers[0].MemberID != "m1" {
		t.Fatalf("%+v", d)
	}
	want := progress.QueueStats{Group: "g", QueueCounts: progress.QueueCounts{Delivered: 39, Acked: 19},
		Windows: 1, LagWithoutJobs: 39, WindowsFull: 1, Records: 20, Ready: 61, Leased: 20}
	if s := n.Machines[0].Snapshot(); len(s.Queues) != 1 || s.Queues[0] != want ||
		s.QueueOthers != (progress.QueueStats{}) || s.Lags[0].Records != 100 {
		t.Errorf("shown %+v, others %+v, lags %+v", s.Queues, s.QueueOthers, s.Lags)
	}
}

// Without a dead-letter topic, dead records don't block the window. They are listed until they are
// discarded or trimmed, and the member that failed them is notified.
func TestDeadRecordsDoNotBlockTheWindow(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "it needs a restart during which no time passes")
	n, id := shardtest.NewQueue(t, 100, "queue.window.max", "20", "queue.max.deliveries", "1")
	w := n.Worker(id, 1)
	w.Lease(0)
	shardtest.WantRecords(t, "a full window", w.Credit(100), shardtest.Records(1, 0, 20))
	reject, nack := shardtest.Outcome(proto.SettlementReject, 1, 0, 2),
		shardtest.Outcome(proto.SettlementNack, 1, 5, 6)
	reject.Reason = "no such customer"
	results, err := w.TrySettle(reject, shardtest.Outcome(proto.SettlementAck, 1, 2, 5), nack,
		shardtest.Outcome(proto.SettlementAck, 1, 6, 20))
	if err != nil || results[0].Dead != 2 || results[1].Dead != 0 || results[2].Dead != 1 {
		t.Fatalf("%+v, %v", results, err)
	}
	w.RunUntilIdle()
	shardtest.WantRecords(t, "behind the dead", w.NewDeliveries(), shardtest.Records(1, 20, 40))
	positions := []proto.QueuePlace{{BaseOffset: 0, NextOffset: 2, Attempt: 1,
		Reason: "no such customer"}, {BaseOffset: 5, NextOffset: 6, Attempt: 1, Reason: "nacked"}}
	for _, when := range []string{"at once", "after a power cut"} {
		d := w.Describe()
		if d.Dead != 3 || d.LowOffset != 0 || !slices.Equal(d.DeadPlaces, positions) ||
			d.Blockers[0].State != proto.QueueRecordStateDead {
			t.Fatalf("%s: %+v", when, d)
		}
		if s, _ := n.Machines[0].Parts(id).Offsets.Table.Get("g"); s.Offset != 20 {
			t.Fatalf("%s: the committed offset is %d", when, s.Offset)
		}
		shardtest.PowerLoss(n)
	}
	if results, err := w.TrySettle(shardtest.Outcome(proto.SettlementDiscard, 0, 1,
		3)); err != nil ||
		results[0].Settled != 1 {
		t.Fatalf("%+v, %v", results, err)
	}
	if d := w.Describe(); d.Dead != 2 || d.DeadPlaces[0].NextOffset != 1 {
		t.Fatalf("%+v", d)
	}
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1,
		Offset: 5}); a.Err != nil {
		t.Fatal(a.Err)
	}
	w.RunUntilIdle()
	if d := w.Describe(); d.Dead != 1 || d.LowOffset != 5 ||
		n.Machines[0].Snapshot().Queue.Trimmed != 0 {
		t.Fatalf("%+v", d)
	}
}

// Records that retention or a trim deletes are settled and counted.
func TestTrimSettlesDeletedRecords(t *testing.T) {
	n, id := shardtest.NewQueue(t, 20)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(10)
	w.Ack(1, 2, 4)
	w.NewDeliveries()
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1,
		Offset: 5}); a.Err != nil {
		t.Fatal(a.Err)
	}
	w.RunUntilIdle()
	w.WantState(5, 10, 10, 5, 0, 0)
	if got := n.Machines[0].Snapshot().Queue.Trimmed; got != 3 {
		t.Errorf("%d records are counted", got)
	}
	if results, _ := w.TrySettle(shardtest.Outcome(proto.SettlementAck, 1, 4,
		6)); results[0].Settled != 1 {
		t.Errorf("%+v", results)
	}
	// A trim also settles records that were never leased, all in one step.
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1,
		Offset: 15}); a.Err != nil {
		t.Fatal(a.Err)
	}
	w.RunUntilIdle()
	w.WantState(15, 15, 5, 0, 0, 0)
	shardtest.WantRecords(t, "the rest", w.Credit(9), shardtest.Records(1, 15, 20))
}

// A message that is never acked can fill the window, and the group reports that. It does not block
// retention, which deletes the message and settles it.
func TestUnackedRecordDoesNotPinDiskSpace(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("jobs", 1, "retention.unfinished", "delete",
		"retention.bytes", "4MiB", "segment.bytes", "1MiB",
		"max.message.bytes", "512KiB", "queue.window.max", "1").Partitions[0].ID
	w := n.Worker(id, 1)
	p := n.Machines[0].Parts(id)
	w.Lease(0)
	full := false
	for i := range 200 {
		r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 200 << 10, Producer: -1})
		n.Send(&r)
		w.RunUntilIdle()
		w.Credit(1)
		for o := int64(1); i < 30 && o < 30; o++ {
			if _, err := w.TrySettle(shardtest.Outcome(proto.SettlementAck, 1, o,
				o+1)); err != nil {
				t.Fatal(err)
			}
		}
		if s := n.Machines[0].Snapshot(); len(s.Queues) == 1 && s.Queues[0].WindowsFull == 1 {
			full = true
		}
		n.Clock.Advance(2 * time.Second)
		w.RunUntilIdle()
		if size := p.Log.SizeBytes(); size > 16<<20 {
			t.Fatalf("the log has %d bytes", size)
		}
	}
	if !full {
		t.Error("no metric has said that the window is full")
	}
	if d := w.Describe(); d.LowOffset < int64(p.Replica.LogStartOffset()) ||
		p.Replica.LogStartOffset() == 0 {
		t.Errorf("low %d, the log begins at %d", d.LowOffset, p.Replica.LogStartOffset())
	}
	if n.Machines[0].Snapshot().Queue.Trimmed == 0 {
		t.Error("nothing is counted as trimmed")
	}
}
