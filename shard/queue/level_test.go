package queue_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestUrgentRecordsOvertakeABacklog(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.priorities", "3", "queue.window.max", "100")
	queuetest.Produce(n, id, proto.CodecZstd, strings.Repeat(".", 3000))
	queuetest.Produce(n, id, proto.CodecNone, "1.23")
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "thirty windows ahead", w.Credit(4), 3002, 3003, 3000, 0)
	w.Ack(1, 3002, 3003)
	w.Ack(1, 0, 1)
	shardtest.PowerLoss(n)
	w.Lease(-1)
	queuetest.WantOffsets(t, "after a power cut", w.Credit(3), 3003, 3000, 1)
	if s, _ := n.Owner(id).Parts(id).Offsets.Table.Get("g"); s.Offset != 1 {
		t.Fatalf("committed is %d, which is not that of the level furthest behind", s.Offset)
	}
}

func TestLowPrioritiesDoNotStarve(t *testing.T) {
	for _, credit := range []uint32{1, 400} {
		n, id := shardtest.NewQueue(t, 0, "queue.priorities", "2")
		queuetest.Produce(n, id, proto.CodecNone, strings.Repeat(".1", 500))
		w := n.Worker(id, 1)
		w.Lease(0)
		var byLevel [2]int
		for range 400 / credit {
			for _, d := range w.Credit(credit) {
				byLevel[d.Offset%2]++
			}
		}
		if byLevel != [2]int{80, 320} {
			t.Errorf("with a credit of %d the levels got %v", credit, byLevel)
		}
	}
}

// A priority level is added to the topic while a group is running. Records that the group had
// already reached keep their old priority.
func TestPrioritiesAreAddedWhileTheGroupRuns(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0)
	queuetest.Produce(n, id, proto.CodecNone, "11..1")
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "with one level", w.Credit(2), 0, 1)
	w.Ack(1, 1, 2)
	n.Admin(&proto.AlterTopicRequest{Name: "jobs",
		Set: []proto.TopicConfig{{Key: "queue.priorities", Value: "2"}}})
	queuetest.WantOffsets(t, "with two", w.Credit(1), 4)
	shardtest.PowerLoss(n)
	w.Lease(-1)
	got := w.Credit(9)
	queuetest.WantOffsets(t, "after a power cut", got, 4, 0, 2, 3)
	settleAll(w, proto.SettlementAck, got)
	w.WantState(5, 5, 0, 0, 0, 0)
}

// A priority level's share of deliveries is charged only for the records that it delivers. Here the
// urgent records are so far apart in the log that one read returns only some of those that were
// reserved for the delivery.
func TestPriorityIsChargedForItsDeliveries(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.priorities", "2")
	for range 6 {
		shardtest.ProduceN(n, id, 1, 1, 100<<10)
		queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("1", 10))
	}
	w := n.Worker(id, 1)
	w.Lease(0)
	got := w.Credit(60)
	if len(got) != 60 || slices.ContainsFunc(got, func(d shardtest.Delivered) bool {
		return d.Offset%11 == 0
	}) {
		t.Errorf("delivered were %v", got)
	}
}

func TestSeekRestartsAllPriorities(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.priorities", "2")
	queuetest.Produce(n, id, proto.CodecNone, "1.1.1")
	w := n.Worker(id, 1)
	w.Lease(0)
	settleAll(w, proto.SettlementAck, w.Credit(4))
	w.Disconnect()
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 2, Offset: 1})
	if err := w.TryLease(2, -1); err != nil {
		t.Fatal(err)
	}
	queuetest.WantOffsets(t, "after the seek", w.Credit(9), 2, 4, 1, 3)
}

func TestPrioritiesTakeTurnsWithAKey(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.priorities", "2")
	alter(n, "order=key")
	queuetest.Produce(n, id, proto.CodecNone, "aaAAA")
	w := n.Worker(id, 1)
	w.Lease(0)
	got := w.Credit(9)
	for _, want := range []int64{2, 0, 3, 1, 4} {
		queuetest.WantOffsets(t, "one at a time", got, want)
		settleAll(w, proto.SettlementAck, got)
		got = w.NewDeliveries()
	}
}

// After a power loss, an urgent record still waits for the record with the same key that was in
// progress. That record is in a compressed batch, so that the scan finds the urgent one first.
func TestKeyStaysLockedThroughAPowerLoss(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.priorities", "2", "queue.backoff.ms", "10s")
	alter(n, "order=key")
	queuetest.Produce(n, id, proto.CodecZstd, strings.Repeat("a", 50))
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "the first", w.Credit(1), 0)
	queuetest.Produce(n, id, proto.CodecNone, "AB")
	shardtest.PowerLoss(n)
	w.Lease(-1)
	queuetest.WantOffsets(t, "after a power cut", w.Credit(9), 51)
	queuetest.WantOffsets(t, "the retry", w.Wait(11*time.Second), 0)
	w.Ack(2, 0, 1)
	queuetest.WantOffsets(t, "the urgent one", w.NewDeliveries(), 50)
}

func TestDistantUrgentRecordsRunConcurrently(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.priorities", "2", "queue.window.max", "20")
	queuetest.Produce(n, id, proto.CodecNone, "1"+strings.Repeat(".", 99)+"1")
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "both", append(w.Credit(1), w.Credit(1)...), 0, 100)
}

// Each priority level has to move past the records that the other levels have settled. Here the
// member leaves while the higher level's window is still too full to do so. It must catch up
// anyway.
func TestPrioritiesCatchUpWithoutWorkers(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.priorities", "2", "queue.window.max", "1")
	queuetest.Produce(n, id, proto.CodecNone, "1.....")
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "the urgent one", w.Credit(1), 0)
	queuetest.WantOffsets(t, "the others", ackAll(w, w.Credit(5)), 1, 2, 3, 4, 5)
	w.Disconnect()
	w.Ack(1, 0, 1)
	w.WantState(6, 6, 0, 0, 0, 0)
}
