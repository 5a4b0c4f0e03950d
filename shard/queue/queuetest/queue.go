package queuetest

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// EachQueueKind runs a test with plain deliveries and with a scanner that reads ahead.
func EachQueueKind(t *testing.T, test func(t *testing.T, settings ...string)) {
	t.Run("plain", func(t *testing.T) { test(t) })
	t.Run("priorities", func(t *testing.T) { test(t, "queue.priorities", "2") })
}

// AlterTopic changes a setting of the topic from shardtest.NewQueue.
func AlterTopic(n *shardtest.Node, key, value string) {
	n.T.Helper()
	if err := n.Admin(&proto.AlterTopicRequest{Name: "jobs", Set: []proto.TopicConfig{{Key: key, Value: value}}}).Err; err != nil {
		n.T.Fatal(err)
	}
}

// Pass lets time go by in steps that are short enough for every retention check.
func Pass(n *shardtest.Node, d time.Duration) {
	for range d / (10 * time.Second) {
		n.Clock.Advance(10 * time.Second)
		n.RunUntilIdle()
	}
}

// WantLogStart fails the test unless a partition's log starts at an offset.
func WantLogStart(n *shardtest.Node, id core.PartitionID, when string, want core.Offset) {
	n.T.Helper()
	if got := n.Owner(id).Parts(id).Replica.LogStartOffset(); got != want {
		n.T.Fatalf("%s: the log starts at %d, want %d", when, got, want)
	}
}

// QueueMetrics returns the metrics of the shard's first queue group.
func QueueMetrics(n *shardtest.Node, id core.PartitionID) progress.QueueStats {
	n.Owner(id).Snapshot() // starts the reads that find the age of the oldest job
	n.RunUntilIdle()
	return n.Owner(id).Snapshot().Queues[0]
}
