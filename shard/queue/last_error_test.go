package queue_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestATopicLimitsTheLengthOfLastErrors(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5, "queue.error.max.bytes", "17", "queue.backoff.ms", "1h")
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(1)
	nack := shardtest.Outcome(proto.SettlementNack, 1, 0, 1)
	nack.Reason = "upstream said 503 Service Unavailable"
	w.MustSettle(nack)
	if got, want := w.Describe().Blockers[0].Reason, "upstream said 503…"; got != want {
		t.Errorf("the last error is %q, want %q", got, want)
	}
}
