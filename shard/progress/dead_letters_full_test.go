package progress_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestRetentionBySizeKeepsWaitingDeadLetters(t *testing.T) {
	n := shardtest.New(t, 1)
	d := deadLetters{n, n.Create("dead", 1, "retention.bytes", "1MiB").Partitions[0].ID}
	n.Create("jobs", 1, "dead.letter.topic", "dead")
	start := func() int64 { return int64(n.Owner(d.id).Parts(d.id).Replica.LogStartOffset()) }
	for round, next := 0, int64(0); round < 4; round++ {
		stored := queuetest.FillQueue(n, d.id)
		if stored < 18 || stored > 22 {
			t.Fatalf("round %d stored %d dead letters, want about 1 MiB", round, stored)
		}
		shardtest.PowerLoss(n)
		if queuetest.Pass(n, 2*time.Minute); start() != 0 {
			t.Fatalf("round %d: the log starts at %d, but the first dead letter is still waiting", round, start())
		}
		handled := replayed(max(next, 1), next+stored)
		d.wantMarked(d.mark(nil, handled), handled)
		next += stored
	}
	d.wantMarked(d.mark(nil, discarded(0, 1)), discarded(0, 1))
	if queuetest.Pass(n, 2*time.Minute); start() < 40 {
		t.Errorf("the log starts at %d, want the handled dead letters beyond the limit deleted", start())
	}
}

func TestATopicWithoutJobsDeletesOldMessagesBySize(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("events", 1, "retention.bytes", "1MiB").Partitions[0].ID
	shardtest.ProduceN(n, id, 100, 1, 50_000)
	queuetest.Pass(n, 2*time.Minute)
	if start := n.Owner(id).Parts(id).Replica.LogStartOffset(); start < 60 {
		t.Errorf("the log starts at %d, want the messages beyond the limit deleted", start)
	}
}
