package queue_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestUrgentRecordsOvertakeABacklog(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.priorities", "3", "queue.window.max", "100")
	produce(n, id, proto.CodecZstd, strings.Repeat(".", 3000))
	produce(n, id, proto.CodecNone, "1.23")
	w := n.Worker(id, 1)
	w.Lease(0)
	wantOffsets(t, "thirty windows ahead", w.Credit(4), 3002, 3003, 3000, 0)
	w.Ack(1, 3002, 3003)
	w.Ack(1, 0, 1)
	shardtest.PowerCut(n)
	w.Lease(-1)
	wantOffsets(t, "after a power cut", w.Credit(3), 3003, 3000, 1)
	if s, _ := n.Owner(id).Parts(id).Cursors.Table.Get("g"); s.Offset != 1 {
		t.Fatalf("committed is %d, which is not that of the level furthest behind", s.Offset)
	}
}

func TestLowPrioritiesDoNotStarve(t *testing.T) {
	for _, credit := range []uint32{1, 400} {
		n, id := shardtest.NewQueue(t, 0, "queue.priorities", "2")
		produce(n, id, proto.CodecNone, strings.Repeat(".1", 500))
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

// What the group had reached when a level came stays with the level that it was in.
func TestLevelsAreAddedWhileTheGroupRuns(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0)
	produce(n, id, proto.CodecNone, "11..1")
	w := n.Worker(id, 1)
	w.Lease(0)
	wantOffsets(t, "with one level", w.Credit(2), 0, 1)
	w.Ack(1, 1, 2)
	n.Admin(&proto.AlterTopicRequest{Name: "jobs",
		Set: []proto.TopicConfig{{Key: "queue.priorities", Value: "2"}}})
	wantOffsets(t, "with two", w.Credit(1), 4)
	shardtest.PowerCut(n)
	w.Lease(-1)
	got := w.Credit(9)
	wantOffsets(t, "after a power cut", got, 4, 0, 2, 3)
	settleAll(w, proto.SettlementAck, got)
	w.WantStands(5, 5, 0, 0, 0, 0)
}

// Urgent records lie so far apart that one read brings only some of those that were claimed.
func TestALevelIsChargedWhatItDelivers(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.priorities", "2")
	for range 6 {
		shardtest.ProduceN(n, id, 1, 1, 100<<10)
		produce(n, id, proto.CodecNone, strings.Repeat("1", 10))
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

func TestASeekBeginsAllLevelsAnew(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.priorities", "2")
	produce(n, id, proto.CodecNone, "1.1.1")
	w := n.Worker(id, 1)
	w.Lease(0)
	settleAll(w, proto.SettlementAck, w.Credit(4))
	w.Disconnect()
	n.MustCursor(id, mail.Cursor{Op: mail.CursorSeek, Group: "g", Owner: 2, Offset: 1})
	if err := w.TryLease(2, -1); err != nil {
		t.Fatal(err)
	}
	wantOffsets(t, "after the seek", w.Credit(9), 2, 4, 1, 3)
}
