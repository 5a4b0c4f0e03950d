package queue_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/queue/window"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestOrderByKey(t *testing.T) {
	for _, codec := range []proto.Codec{proto.CodecNone, proto.CodecZstd} {
		n, id := shardtest.NewQueue(t, 0, "queue.backoff.ms", "10s")
		alter(n, "order=key")
		queuetest.Produce(n, id, codec, "abab..")
		queuetest.Produce(n, id, codec, "ba")
		w := n.Worker(id, 1)
		w.Lease(0)
		queuetest.WantOffsets(t, "the first of each key, and all without", w.Credit(100), 0, 1, 4, 5)
		if waiting := w.Describe().KeyWaiting; waiting != 4 {
			t.Fatalf("%d wait for their key", waiting)
		}
		w.Ack(1, 4, 6)
		w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
		w.Ack(1, 1, 2)
		w.Ack(1, 3, 4)
		w.Ack(1, 6, 7)
		queuetest.WantOffsets(t, "a key that fails waits alone", w.NewDeliveries(), 3, 6)
		shardtest.PowerLoss(n)
		w.Lease(-1)
		queuetest.WantOffsets(t, "after a power cut", w.Credit(100))
		queuetest.WantOffsets(t, "the retry", w.Wait(11*time.Second), 0)
		w.MustSettle(shardtest.Outcome(proto.SettlementReject, 2, 0, 1))
		queuetest.WantOffsets(t, "behind a dead record", w.NewDeliveries(), 2)
	}
}

func TestKeyLimitsChangeWhileTheGroupRuns(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0)
	queuetest.Produce(n, id, proto.CodecNone, "aaaaaaa")
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "without a limit", w.Credit(3), 0, 1, 2)
	alter(n, "key.max.in.flight=2")
	w.Credit(1)
	w.Ack(1, 2, 3)
	queuetest.WantOffsets(t, "two are out", w.NewDeliveries())
	w.Ack(1, 0, 1)
	queuetest.WantOffsets(t, "one is out", w.NewDeliveries(), 3)
	alter(n, "key.max.in.flight=unlimited")
	queuetest.WantOffsets(t, "without it again", w.Credit(9), 4, 5, 6)
}

func TestPerKeyRateLimit(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.window.max", "10000")
	alter(n, "key.max.rate=10")
	queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("a", 5000)+strings.Repeat("b", 100)+".")
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "at once", w.Credit(1000), 5100)
	for range 305 {
		n.Clock.Advance(10 * time.Millisecond)
		w.RunUntilIdle()
	}
	var want []int64
	for i := range int64(30) {
		want = append(want, i, 5000+i)
	}
	queuetest.WantOffsets(t, "in three seconds", w.NewDeliveries(), want...)
}

func TestSlowPerKeyRateLimit(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0)
	alter(n, "key.max.rate=6/m")
	queuetest.Produce(n, id, proto.CodecNone, "aaab")
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(10)
	queuetest.WantOffsets(t, "within a second", w.Wait(time.Second), 0, 3)
	queuetest.WantOffsets(t, "9 seconds later", w.Wait(9*time.Second))
	queuetest.WantOffsets(t, "11 seconds later", w.Wait(2*time.Second), 1)
}

func TestADeclinedJobKeepsItsAttemptAndItsKeysTurn(t *testing.T) {
	for _, limit := range []string{"order=key", "key.max.rate=1/h"} {
		n, id := shardtest.NewQueue(t, 0, "queue.max.deliveries", "1")
		alter(n, limit)
		queuetest.Produce(n, id, proto.CodecNone, "aa")
		busy, idle := n.Worker(id, 1), n.Worker(id, 2)
		busy.Lease(0)
		got := append(busy.Credit(1), busy.Wait(time.Second)...)
		queuetest.WantOffsets(t, limit+", the busy worker", got, 0)
		settleAll(busy, proto.SettlementDecline, got)
		idle.Lease(0)
		got = append(idle.Credit(2), idle.Wait(time.Second)...)
		if want := []shardtest.Delivered{{Offset: 0, Attempt: 1}}; !slices.Equal(got, want) {
			t.Errorf("%s: the idle worker got %+v, want %+v", limit, got, want)
		}
	}
}

func TestTheBacklogOfALimitedKeyDoesNotBlockOtherKeys(t *testing.T) {
	for _, c := range []struct{ limit, window, jobs string }{
		{"key.max.rate=5", "10000", strings.Repeat("a", 12_000) + "b"},
		{"key.max.in.flight=1", "20", strings.Repeat("a...", 500) + "b"},
	} {
		n, id := shardtest.NewQueue(t, 0, "queue.window.max", c.window)
		alter(n, c.limit)
		for part := range slices.Chunk([]byte(c.jobs), 4000) {
			queuetest.Produce(n, id, proto.CodecNone, string(part))
		}
		w := n.Worker(id, 1)
		w.Lease(0)
		arrived := false
		for got := append(w.Credit(20_000), w.Wait(time.Second)...); len(got) > 0; got = w.NewDeliveries() {
			arrived = arrived || slices.Contains(got,
				shardtest.Delivered{Offset: int64(len(c.jobs) - 1), Attempt: 1})
			settleAll(w, proto.SettlementAck, slices.DeleteFunc(got,
				func(d shardtest.Delivered) bool { return c.jobs[d.Offset] == 'a' }))
		}
		if !arrived {
			t.Errorf("%s: the other key's job is still waiting: %+v", c.limit, w.Describe())
		}
	}
}

// ackAll acks until no more records arrive, and returns all deliveries.
func ackAll(w *shardtest.Worker, got []shardtest.Delivered) (all []shardtest.Delivered) {
	for ; len(got) > 0; got = w.NewDeliveries() {
		all = append(all, got...)
		settleAll(w, proto.SettlementAck, got)
	}
	return all
}

func TestFailingKeyDoesNotBlockOthersBeyondTheWindow(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.backoff.ms", "1m", "queue.window.max", "20")
	alter(n, "order=key")
	queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("a"+strings.Repeat("bc.", 33), 3))
	queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("a", 20)+"b")
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "the first", w.Credit(1), 0)
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
	passed := len(ackAll(w, w.Credit(150)))
	shardtest.PowerLoss(n)
	w.Lease(-1)
	if passed += len(ackAll(w, w.Credit(1000))); passed != 298 {
		t.Fatalf("%d records have passed the key", passed)
	}
	if d := w.Describe(); d.KeyWaiting != 22 || d.LowOffset != 0 || d.Available != 0 {
		t.Fatalf("only the key's own records wait, and the group is described as %+v", d)
	}
	queuetest.WantOffsets(t, "after the retry", ackAll(w, w.Wait(61*time.Second))[:2], 0, 100)
	w.WantState(321, 321, 0, 0, 0, 0)
}

// Releases before 0.4 started a group with a dense window, in which no job can get far ahead of the oldest.
func TestADenseWindowIsMadeSparse(t *testing.T) {
	for _, order := range []string{"key", "none"} {
		n, id := shardtest.NewQueue(t, 0, "queue.window.max", "20")
		alter(n, "order="+order)
		queuetest.Produce(n, id, proto.CodecNone, strings.Repeat(".", 50))
		n.Own(id, "other", 1) // creates the table of offsets
		offsets, header := n.Owner(id).Parts(id).Offsets, window.Header{Owner: 1}
		begin := progress.Write{Entry: offsetstate.Entry{Kind: offsetstate.Queue, Group: "g", Epoch: 1,
			Queue: (&window.Op{Kind: window.Begin, Identity: 1}).Append(header.Append(nil), 0)}}
		begin.Growth, begin.WindowGrowth = offsets.Table.QueueGrowth("g")
		begin.Waiter = progress.WaiterFunc(func(offsetstate.Outcome, *proto.Error) {})
		offsets.Write(&begin)
		n.RunUntilIdle()
		if offsets.Table.Window("g").Sparse {
			t.Fatalf("order=%s: the window is sparse before any worker has used it", order)
		}
		w := n.Worker(id, 1)
		w.Lease(0)
		if passed := len(ackAll(w, w.Credit(99)[1:])); passed != 49 || !offsets.Table.Window("g").Sparse {
			t.Errorf("order=%s: %d jobs have passed the first, want 49 and a sparse window", order, passed)
		}
	}
}
