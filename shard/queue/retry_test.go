package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestARetryingJobShowsItsLastError(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5, "queue.backoff.ms", "10s", "queue.max.deliveries", "5")
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(5)
	w.Ack(1, 1, 5)
	w.Credit(5)
	for i, reason := range []string{"upstream said 503", "timeout", ""} {
		nack := shardtest.Outcome(proto.SettlementNack, uint32(i+1), 0, 1)
		nack.Reason = reason
		w.Settles(nack)
		if got := w.Describe().Blockers[0].Reason; got != reason {
			t.Errorf("after attempt %d, the reason is %q, want %q", i+1, got, reason)
		}
		w.Wait(11 * time.Second)
	}
}

func TestAJobFreesItsKeyWhenItExpiresDuringItsBackoff(t *testing.T) {
	for _, topicTTL := range []string{"unlimited", "6s"} {
		n, id := shardtest.NewQueue(t, 0, "queue.backoff.ms", "1h", "message.ttl.ms", topicTTL,
			"queue.expired", "dead-letter")
		alter(n, "order=key")
		var first proto.Attributes
		if topicTTL == "unlimited" {
			first.ExpiresAt = n.Clock.Wall/1e6 + 6000
		}
		n.ProduceAttributes(id, first)
		w := n.Worker(id, 1)
		w.Lease(0)
		wantOffsets(t, "the first job", w.Credit(10), 0)
		w.Settles(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
		w.Wait(4 * time.Second)
		n.ProduceAttributes(id, proto.Attributes{})
		wantOffsets(t, "before it expires", w.Wait(time.Second))
		wantOffsets(t, "after it expires", w.Wait(2*time.Second), 1)
	}
}

func TestJitterSpreadsRetries(t *testing.T) {
	n, id := shardtest.NewQueue(t, 100, "queue.backoff.ms", "10s",
		"queue.backoff.jitter.percent", "40")
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(200)
	w.Settles(shardtest.Outcome(proto.SettlementNack, 1, 0, 100))
	early, first, second := len(w.Wait(9900*time.Millisecond)), len(w.Wait(2*time.Second)),
		len(w.Wait(2200*time.Millisecond))
	if early != 0 || first < 25 || second < 25 || first+second != 100 {
		t.Errorf("%d jobs came early, %d by 12 s and %d by 14 s; want none and about 50 each",
			early, first, second)
	}
}
