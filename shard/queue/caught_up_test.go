package queue_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestACaughtUpQueueReportsItsWindowLimit(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5, "queue.window.max", "20")
	w := n.Worker(id, 1)
	w.Lease(0)
	shardtest.WantRecords(t, "all jobs", w.Credit(50), shardtest.Records(1, 0, 5))
	if d := w.Describe(); d.WindowRecords != 5 || d.WindowRecordsMax != 20 {
		t.Errorf("the window has %d of %d jobs, want 5 of 20", d.WindowRecords, d.WindowRecordsMax)
	}
	if full := queuetest.QueueMetrics(n, id).WindowsFull; full != 0 {
		t.Errorf("%d windows are full, want none", full)
	}
}
