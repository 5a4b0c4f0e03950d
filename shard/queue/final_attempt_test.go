package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// The worker of jobs 0 and 1 survives the broker. That of job 2 doesn't.
func TestAFinalAttemptWaitsForItsWorkerAfterARestart(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.max.deliveries", "1", "queue.ack.timeout.ms", "60s")
	shardtest.ProduceN(n, id, 1, 3, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	shardtest.WantRecords(t, "the only attempt", w.Credit(3), shardtest.Records(1, 0, 3))
	shardtest.PowerLoss(n)

	other := n.Worker(id, 2)
	other.Lease(0)
	got := append(other.Credit(3), other.Wait(25*time.Second)...)
	w.Conn.Serial++
	w.Lease(0)
	w.MustSettle(shardtest.Outcome(proto.SettlementAck, 1, 0, 1), shardtest.Outcome(proto.SettlementExtend, 1, 1, 2))
	got = append(got, other.Wait(10*time.Second)...)
	if d := w.Describe(); d.Dead != 1 {
		t.Errorf("%d jobs are dead after 35 seconds, want only the one without a worker", d.Dead)
	}
	w.MustSettle(shardtest.Outcome(proto.SettlementAck, 1, 1, 2))
	if len(got) > 0 {
		t.Errorf("another worker got %v, which exceeds the delivery limit", got)
	}
}
