package queue_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// pass lets time go by in steps that are short enough for every retention check.
func pass(n *shardtest.Node, d time.Duration) {
	for range d / (10 * time.Second) {
		n.Clock.Advance(10 * time.Second)
		n.RunUntilIdle()
	}
}

func wantLogStart(n *shardtest.Node, id core.PartitionID, when string, want core.Offset) {
	n.T.Helper()
	if got := n.Owner(id).Parts(id).Replica.LogStartOffset(); got != want {
		n.T.Fatalf("%s: the log starts at %d, want %d", when, got, want)
	}
}

func queueMetrics(n *shardtest.Node, id core.PartitionID) progress.QueueStats {
	n.Owner(id).Snapshot() // starts the reads that find the age of the oldest job
	n.RunUntilIdle()
	return n.Owner(id).Snapshot().Queues[0]
}

// sevenOfTwentyAcked returns a queue without workers whose retention is one hour.
func sevenOfTwentyAcked(t *testing.T, settings ...string) (*shardtest.Node, core.PartitionID) {
	n, id := shardtest.NewQueue(t, 20, append(settings, "retention.ms", "1h")...)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(7)
	w.Ack(1, 0, 7)
	w.Disconnect()
	return n, id
}

func TestRetentionWaitsForUnfinishedJobs(t *testing.T) {
	n, id := sevenOfTwentyAcked(t)
	pass(n, 70*time.Minute)
	wantLogStart(n, id, "past the retention", 7)
	shardtest.PowerLoss(n)
	pass(n, 10*time.Minute)
	wantLogStart(n, id, "after a power cut", 7)
	if g := queueMetrics(n, id); g.Retaining != 1 || g.AtRisk != 0 || g.Ready != 13 {
		t.Errorf("got %+v, want 13 ready jobs that are retained and not at risk", g)
	}
	w := n.Worker(id, 2)
	w.Lease(-1)
	shardtest.WantRecords(t, "the old jobs", w.Credit(20), shardtest.Records(1, 7, 20))
	w.Ack(1, 7, 20)
	pass(n, 5*time.Minute)
	wantLogStart(n, id, "after the last ack", 20)
}

func TestDeletedJobsAreAnnouncedAndReported(t *testing.T) {
	n, id := sevenOfTwentyAcked(t, "retention.unfinished", "delete")
	var log bytes.Buffer
	n.Owner(id).Ports.Log = slog.New(slog.NewTextHandler(&log, nil))
	for _, want := range []int{0, 1} {
		pass(n, 25*time.Minute)
		if g := queueMetrics(n, id); g.AtRisk != want || g.Trimmed != 0 {
			t.Errorf("got %+v, want %d partitions at risk and no loss", g, want)
		}
	}
	pass(n, 20*time.Minute)
	wantLogStart(n, id, "past the retention", 20)
	if g := queueMetrics(n, id); g.AtRisk != 0 || g.Trimmed != 13 {
		t.Errorf("got %+v, want 13 deleted jobs", g)
	}
	if want := "group=g topic=jobs partition=0 jobs=13"; !strings.Contains(log.String(), want) {
		t.Errorf("the log is %q, want %q", log.String(), want)
	}
}

func TestRetentionBytesDoesNotWait(t *testing.T) {
	n, id := sevenOfTwentyAcked(t, "retention.bytes", "1MiB")
	shardtest.ProduceN(n, id, 20, 1, 50_000)
	if g := queueMetrics(n, id); g.AtRisk != 1 || g.Trimmed != 0 {
		t.Errorf("near the limit: got %+v, want a partition at risk and no loss", g)
	}
	shardtest.ProduceN(n, id, 60, 1, 50_000)
	pass(n, 10*time.Minute)
	if g := queueMetrics(n, id); g.Trimmed == 0 {
		t.Errorf("over the limit: got %+v, want deleted jobs", g)
	}
}

func TestRetentionDoesNotWaitForJobsThatExpired(t *testing.T) {
	n, id := sevenOfTwentyAcked(t, "message.ttl.ms", "1m")
	pass(n, 5*time.Minute)
	wantLogStart(n, id, "past the TTL", 20)
	if g := queueMetrics(n, id); g.Expired != 13 || g.Trimmed != 0 {
		t.Errorf("got %+v, want 13 expired jobs", g)
	}
}

func TestTrimmedJobsDoNotCountAsExpired(t *testing.T) {
	n, id := sevenOfTwentyAcked(t, "message.ttl.ms", "1m")
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 12}); a.Err != nil {
		t.Fatal(a.Err)
	}
	pass(n, 5*time.Minute)
	if g, lost := queueMetrics(n, id), n.Alerts[port.LossOfJobs]; g.Trimmed != 5 || lost != 5 || g.Expired != 8 {
		t.Errorf("%d jobs were deleted, %d reported and %d expired, want 5, 5 and 8", g.Trimmed, lost, g.Expired)
	}
}
