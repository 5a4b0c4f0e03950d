package queue_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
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
		w.MustSettle(nack)
		shardtest.PowerLoss(n)
		if got := w.Describe().Blockers[0].Reason; got != reason {
			t.Errorf("after attempt %d, the reason is %q, want %q", i+1, got, reason)
		}
		w.Lease(0)
		w.Credit(5)
		w.Wait(11 * time.Second)
	}
}

// listRetrying returns the offsets of up to limit retrying jobs.
func listRetrying(w *shardtest.Worker, from core.Offset, limit uint32) (offsets []int64) {
	r := w.Request(mail.RequestQueue)
	r.Body, r.Offset, r.RecordsMax = "g", from, limit
	for _, job := range w.N.One(r).Body.(*proto.QueuePartition).Retrying {
		offsets = append(offsets, job.Offset)
	}
	return offsets
}

func TestASnoozeUsesNoAttempt(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.max.deliveries", "1")
	alter(n, "order=key")
	queuetest.Produce(n, id, proto.CodecNone, "aa")
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(1)
	snooze := shardtest.Outcome(proto.SettlementRelease, 1, 0, 1)
	snooze.DelayMs = 60_000
	for range 3 {
		w.MustSettle(snooze)
		exhausted := shardtest.PowerLoss(n)
		w.Lease(0)
		queuetest.WantOffsets(t, "at once", w.Credit(2))
		queuetest.WantOffsets(t, "too early", w.Wait(59*time.Second-exhausted))
		shardtest.WantRecords(t, "after a minute", w.Wait(time.Second+exhausted),
			shardtest.Records(1, 0, 1))
	}
}

func TestRetryNowEndsOnlyDelays(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5, "queue.backoff.ms", "1h")
	crashed, w := n.Worker(id, 2), n.Worker(id, 1)
	crashed.Lease(0)
	crashed.Credit(1)
	crashed.Disconnect()
	w.Lease(0)
	w.Credit(4)
	nack := shardtest.Outcome(proto.SettlementNack, 1, 1, 3)
	nack.Reason = "try later"
	w.MustSettle(nack, shardtest.Outcome(proto.SettlementAck, 1, 3, 4)) // 4 stays leased
	if all, page := listRetrying(w, 0, 9), listRetrying(w, 1, 1); !slices.Equal(all, []int64{0, 1, 2}) ||
		!slices.Equal(page, []int64{1}) {
		t.Fatalf("retrying are %v, and one from offset 1 on is %v", all, page)
	}
	results, err := w.TrySettle(shardtest.Outcome(proto.SettlementRetry, 0, 0, 2),
		shardtest.Outcome(proto.SettlementRetry, 0, 3, 99))
	if err != nil || results[0].Settled != 2 || results[1].Settled != 0 || results[1].Error.Failed() {
		t.Fatalf("%+v, %v", results, err)
	}
	w.Ack(1, 4, 5)
	shardtest.PowerLoss(n)
	w.Lease(0)
	got := append(w.Credit(9), w.Wait(time.Second)...)
	shardtest.WantRecords(t, "after a restart", got, shardtest.Records(2, 0, 2))
	if got := w.Describe().Blockers[1].Reason; got != nack.Reason {
		t.Errorf("the last error is %q after a retry, want %q", got, nack.Reason)
	}
}

func TestAnOperatorCancelsOnlyPendingRetries(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5, "queue.backoff.ms", "1h")
	w, operator := n.Worker(id, 1), n.Worker(id, 2)
	operator.Name = ""
	w.Lease(0)
	w.Credit(3)
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 1, 2))
	results, err := operator.TrySettle(shardtest.Outcome(proto.SettlementReject, 0, 0, 5))
	if err != nil || results[0].Settled != 1 || results[0].Error.Failed() {
		t.Fatalf("%+v, %v", results, err)
	}
	w.WantState(0, 3, 2, 2, 0, 1)
}

func TestAGracefulCloseUsesNoAttempt(t *testing.T) {
	for _, removeFirst := range []bool{false, true} {
		n, id := shardtest.NewQueue(t, 10, "queue.backoff.ms", "1h", "queue.max.deliveries", "1")
		leaving, staying := n.Worker(id, 1), n.Worker(id, 2)
		leaving.Lease(0)
		leaving.Credit(5)
		staying.Lease(0)
		staying.Credit(5)
		r := leaving.Request(mail.RequestUnlease)
		if removeFirst {
			n.Owner(id).Receive(&r)
		}
		r.Partition, r.Body = 0, mail.ReleaseLeases{}
		n.Owner(id).Receive(&r)
		leaving.Disconnect()
		shardtest.WantRecords(t, "the released jobs", staying.Credit(20), shardtest.Records(1, 0, 5))
	}
}

func TestAJobFreesItsKeyWhenItExpiresDuringItsBackoff(t *testing.T) {
	failures := map[string]func(w *shardtest.Worker){
		"nack":    func(w *shardtest.Worker) { w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1)) },
		"timeout": func(w *shardtest.Worker) { w.Wait(100 * time.Millisecond) },
		"crash":   func(w *shardtest.Worker) { w.Disconnect(); w.Lease(0) },
		"restart": func(w *shardtest.Worker) { shardtest.PowerLoss(w.N); w.Lease(0) },
	}
	for name, fail := range failures {
		for _, topicTTL := range []string{"unlimited", "6s"} {
			ackTimeout := "1m"
			if name == "timeout" {
				ackTimeout = "100ms"
			}
			n, id := shardtest.NewQueue(t, 0, "queue.backoff.ms", "1h", "message.ttl.ms", topicTTL,
				"queue.expired", "dead-letter", "queue.ack.timeout.ms", ackTimeout)
			alter(n, "order=key")
			var first proto.Attributes
			if topicTTL == "unlimited" {
				first.ExpiresAt = n.Clock.Wall/1e6 + 6000
			}
			n.ProduceAttributes(id, first)
			w := n.Worker(id, 1)
			w.Lease(0)
			queuetest.WantOffsets(t, "the first job", w.Credit(10), 0)
			later := n.Clock.Monotonic() + int64(4*time.Second) // a cluster takes time to restart
			fail(w)
			w.Credit(10)
			w.Wait(time.Duration(later - n.Clock.Monotonic()))
			n.ProduceAttributes(id, proto.Attributes{})
			queuetest.WantOffsets(t, name+": before it expires", w.Wait(time.Second))
			queuetest.WantOffsets(t, name+": after it expires", w.Wait(2*time.Second), 1)
		}
	}
}

func TestJitterSpreadsRetries(t *testing.T) {
	n, id := shardtest.NewQueue(t, 100, "queue.backoff.ms", "10s",
		"queue.backoff.jitter.percent", "40")
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(200)
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 100))
	early, first, second := len(w.Wait(9900*time.Millisecond)), len(w.Wait(2*time.Second)),
		len(w.Wait(2200*time.Millisecond))
	if early != 0 || first < 25 || second < 25 || first+second != 100 {
		t.Errorf("%d jobs came early, %d by 12 s and %d by 14 s; want none and about 50 each",
			early, first, second)
	}
}
