package queue_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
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

// keptErrors nacks jobs with two long errors, and counts those that still have theirs after a power loss.
func keptErrors(n *shardtest.Node, id core.PartitionID, jobs uint32) (kept int) {
	reason := func(offset int64) string { return strings.Repeat(fmt.Sprint(offset/100%2), core.QueueErrorBytesMax) }
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(jobs)
	for base := int64(0); base < int64(jobs); base += 100 {
		nack := shardtest.Outcome(proto.SettlementNack, 1, base, base+100)
		nack.Reason = reason(base)
		w.MustSettle(nack)
	}
	shardtest.PowerLoss(n)
	for offset := range int64(jobs) {
		if job, _ := n.Owner(id).Parts(id).Offsets.Table.Window("g").Find(offset, nil); job.Text == reason(offset) {
			kept++
		}
	}
	return kept
}

func TestJobsKeepTheirLastErrorInAnOutage(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.backoff.ms", "1h", "queue.window.max", "5000")
	shardtest.ProduceN(n, id, 50, 100, 1)
	if kept := keptErrors(n, id, 5000); kept != 5000 {
		t.Errorf("%d of 5000 jobs have kept their last error", kept)
	}
}
