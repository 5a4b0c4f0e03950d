package queue_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestARecordThatExpiresBeforeItsRetryFreesItsKey(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.backoff.ms", "10s")
	alter(n, "order=key")
	soon := proto.Attributes{ExpiresAt: n.Clock.Wall/1e6 + 5000}
	n.ProduceAttributes(id, soon, soon, proto.Attributes{})
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "in time", w.Credit(10), 0)
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
	queuetest.WantOffsets(t, "after the back-off", w.Wait(11*time.Second), 2)
	if expired := n.Owner(id).Snapshot().Queue.Expired; expired != 2 {
		t.Errorf("%d are counted as expired", expired)
	}
}

func TestADisputedClockExpiresNoJobEarly(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0)
	clock := n.Owner(id).Ports.ClusterClock
	if clock == nil {
		t.Skip("a single broker has no other clock to compare with")
	}
	clock.Disputed.Store(int64(time.Hour)) // another node's clock may be an hour behind
	ago := func(d time.Duration) proto.Attributes {
		return proto.Attributes{ExpiresAt: (n.Clock.Wall - int64(d)) / 1e6}
	}
	n.ProduceAttributes(id, ago(61*time.Minute), ago(59*time.Minute))
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "while the clocks disagree", w.Credit(10), 1)
}

func TestAnExpiredBacklogIsPassedInFewReads(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "message.ttl.ms", "1s")
	shardtest.ProduceN(n, id, 100, 50, 1)
	n.Clock.Advance(2 * time.Second)
	n.RunUntilIdle()
	shardtest.ProduceN(n, id, 1, 2, 1)
	w := n.Worker(id, 1)
	w.Lease(0)
	queuetest.WantOffsets(t, "one at a time", w.Credit(1), 5000)
	queuetest.WantOffsets(t, "the next", w.Credit(1), 5001)
	if s := n.Owner(id).Snapshot().Store; s.ReadsCached+s.ReadsDisk > 50 {
		t.Errorf("%d reads", s.ReadsCached+s.ReadsDisk)
	}
}

func TestExpiredJobsFailWithoutAWorker(t *testing.T) {
	for _, c := range []struct {
		setting, priorities string
		dead                uint64
	}{{"order=none", "1", 30}, {"order=key", "2", 30}, {"paused=true", "1", 0}} {
		n, id := shardtest.NewQueue(t, 0, "message.ttl.ms", "1m", "queue.expired", "dead-letter",
			"queue.priorities", c.priorities)
		alter(n, c.setting)
		w := n.Worker(id, 1)
		w.Lease(0)
		w.Disconnect()
		queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("aB.", 10))
		wait := func(seconds int, dead uint64) {
			t.Helper()
			for range seconds {
				w.Wait(time.Second)
			}
			if d := w.Describe(); d.Dead != dead || d.Leased != 0 {
				t.Fatalf("%s: got %+v, want %d dead jobs", c.setting, d, dead)
			}
		}
		wait(50, 0)
		queuetest.Produce(n, id, proto.CodecNone, "c")
		shardtest.PowerLoss(n)
		wait(30, c.dead)
	}
}
