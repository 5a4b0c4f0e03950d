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
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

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
	queuetest.Pass(n, 70*time.Minute)
	queuetest.WantLogStart(n, id, "past the retention", 7)
	shardtest.PowerLoss(n)
	queuetest.Pass(n, 10*time.Minute)
	queuetest.WantLogStart(n, id, "after a power cut", 7)
	if g := queuetest.QueueMetrics(n, id); g.Retaining != 1 || g.AtRisk != 0 || g.Ready != 13 {
		t.Errorf("got %+v, want 13 ready jobs that are retained and not at risk", g)
	}
	w := n.Worker(id, 2)
	w.Lease(-1)
	shardtest.WantRecords(t, "the old jobs", w.Credit(20), shardtest.Records(1, 7, 20))
	w.Ack(1, 7, 20)
	queuetest.Pass(n, 5*time.Minute)
	queuetest.WantLogStart(n, id, "after the last ack", 20)
}

func TestDeletedJobsAreAnnouncedAndReported(t *testing.T) {
	n, id := sevenOfTwentyAcked(t, "retention.unfinished", "delete")
	var log bytes.Buffer
	n.Owner(id).Ports.Log = slog.New(slog.NewTextHandler(&log, nil))
	for _, want := range []int{0, 1} {
		queuetest.Pass(n, 25*time.Minute)
		if g := queuetest.QueueMetrics(n, id); g.AtRisk != want || g.Trimmed != 0 {
			t.Errorf("got %+v, want %d partitions at risk and no loss", g, want)
		}
	}
	queuetest.Pass(n, 20*time.Minute)
	queuetest.WantLogStart(n, id, "past the retention", 20)
	if g := queuetest.QueueMetrics(n, id); g.AtRisk != 0 || g.Trimmed != 13 {
		t.Errorf("got %+v, want 13 deleted jobs", g)
	}
	if want := "group=g topic=jobs partition=0 jobs=13"; !strings.Contains(log.String(), want) {
		t.Errorf("the log is %q, want %q", log.String(), want)
	}
}

func TestRetentionBytesDeletesJobsIfTheTopicAllowsIt(t *testing.T) {
	n, id := sevenOfTwentyAcked(t, "retention.bytes", "1MiB", "retention.unfinished", "delete")
	shardtest.ProduceN(n, id, 20, 1, 50_000)
	if g := queuetest.QueueMetrics(n, id); g.AtRisk != 1 || g.Trimmed != 0 {
		t.Errorf("near the limit: got %+v, want a partition at risk and no loss", g)
	}
	shardtest.ProduceN(n, id, 60, 1, 50_000)
	queuetest.Pass(n, 10*time.Minute)
	if g := queuetest.QueueMetrics(n, id); g.Trimmed == 0 {
		t.Errorf("over the limit: got %+v, want deleted jobs", g)
	}
}

func TestRetentionDoesNotWaitForJobsThatExpired(t *testing.T) {
	n, id := sevenOfTwentyAcked(t, "message.ttl.ms", "1m")
	queuetest.Pass(n, 5*time.Minute)
	queuetest.WantLogStart(n, id, "past the TTL", 20)
	if g := queuetest.QueueMetrics(n, id); g.Expired != 13 || g.Trimmed != 0 {
		t.Errorf("got %+v, want 13 expired jobs", g)
	}
}

func TestTrimmedJobsDoNotCountAsExpired(t *testing.T) {
	n, id := sevenOfTwentyAcked(t, "message.ttl.ms", "1m")
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 12}); a.Err != nil {
		t.Fatal(a.Err)
	}
	queuetest.Pass(n, 5*time.Minute)
	if g, lost := queuetest.QueueMetrics(n, id), n.Alerts[port.LossOfJobs]; g.Trimmed != 5 || lost != 5 || g.Expired != 8 {
		t.Errorf("%d jobs were deleted, %d reported and %d expired, want 5, 5 and 8", g.Trimmed, lost, g.Expired)
	}
}
