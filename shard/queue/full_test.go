package queue_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestAFullQueueRejectsProducersUntilItsJobsAreDone(t *testing.T) {
	for _, settings := range [][]string{
		nil,
		{"retention.unfinished", "reject-producers"},
		{"message.ttl.ms", "2h"}, // with a TTL, retention by age doesn't wait for jobs
	} {
		n, id := shardtest.NewQueue(t, 0, append(settings, "retention.bytes", "1MiB")...)
		w := n.Worker(id, 1)
		w.Lease(0)
		w.Disconnect()
		for round, next := 0, int64(0); round < 4; round++ {
			stored := queuetest.FillQueue(n, id)
			if stored < 18 || stored > 22 {
				t.Fatalf("round %d stored %d jobs, want about 1 MiB", round, stored)
			}
			queuetest.Pass(n, 2*time.Minute)
			w = n.Worker(id, uint32(round+2))
			w.Lease(-1)
			shardtest.WantRecords(t, "the jobs", w.Credit(uint32(stored)), shardtest.Records(1, next, next+stored))
			w.Ack(1, next, next+stored)
			w.Disconnect()
			next += stored
		}
		queuetest.Pass(n, 2*time.Minute)
		if start := n.Owner(id).Parts(id).Replica.LogStartOffset(); start < 40 {
			t.Errorf("the log starts at %d, want the finished jobs beyond the limit deleted", start)
		}
	}
}

func TestFinishedJobsAfterAWaitingJobDoNotFillTheQueue(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		n, id := shardtest.NewQueue(t, 0, append(settings, "retention.bytes", "1MiB", "queue.backoff.ms", "1h",
			"retention.unfinished", "reject-producers")...)
		shardtest.ProduceN(n, id, 1, 1, 50_000)
		w := n.Worker(id, 1)
		w.Lease(0)
		w.Credit(1)
		w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
		w.Disconnect()
		for round, next := 0, int64(1); round < 4; round++ {
			stored := queuetest.FillQueue(n, id)
			if g := queuetest.QueueMetrics(n, id); stored < 17 || stored > 21 || g.AtRisk != 1 {
				t.Fatalf("round %d stored %d jobs, want about 1 MiB and a partition at risk: %+v", round, stored, g)
			}
			w = n.Worker(id, uint32(round+2))
			w.Lease(-1)
			w.Credit(uint32(stored))
			w.Ack(1, next, next+stored)
			w.Disconnect()
			next += stored
			queuetest.Pass(n, 2*time.Minute)
			if g := queuetest.QueueMetrics(n, id); g.AtRisk != 0 || g.Trimmed != 0 || g.Delayed != 1 {
				t.Fatalf("round %d: got %+v, want only the waiting job", round, g)
			}
		}
	})
}

func TestAQueueThatIsOverItsLimitKeepsItsJobs(t *testing.T) {
	n, id := sevenOfTwentyAcked(t)
	shardtest.ProduceN(n, id, 80, 1, 50_000)
	if a := n.One(mail.Request{Kind: mail.RequestAdmin, Body: &proto.AlterTopicRequest{Name: "jobs",
		Set: []proto.TopicConfig{{Key: "retention.bytes", Value: "1MiB"}}}}); a.Err != nil {
		t.Fatal(a.Err)
	}
	shardtest.PowerLoss(n)
	queuetest.Pass(n, 10*time.Minute)
	if g, stored := queuetest.QueueMetrics(n, id), queuetest.FillQueue(n, id); g.Trimmed != 0 || g.Ready != 93 || stored != 0 {
		t.Errorf("got %+v and stored %d more, want 93 ready jobs and no more", g, stored)
	}
}

func TestAQueueWithoutAGroupRejectsProducersToo(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "retention.bytes", "1MiB", "retention.unfinished", "reject-producers")
	if stored := queuetest.FillQueue(n, id); stored < 18 || stored > 22 {
		t.Errorf("stored %d jobs, want about 1 MiB", stored)
	}
}

func TestRetriesDoNotFillTheQueue(t *testing.T) {
	const jobs = 50
	n, id := shardtest.NewQueue(t, jobs, "retention.bytes", "1MiB", "retention.unfinished", "reject-producers",
		"queue.max.deliveries", "unlimited", "queue.backoff.ms", "0s")
	w := n.Worker(id, 1)
	w.Lease(0)
	for n.Owner(id).Parts(id).Replica.TotalBytes() < 3<<20 {
		nacks := queuetest.AckEach(w.Credit(jobs))
		for i := range nacks {
			nacks[i].Outcome, nacks[i].Reason = proto.SettlementNack, strings.Repeat("x", 900+i)
		}
		w.MustSettle(nacks...)
		w.Wait(100 * time.Millisecond)
	}
	w.Disconnect()
	if g, stored := queuetest.QueueMetrics(n, id), queuetest.FillQueue(n, id); stored < 18 || stored > 22 || g.AtRisk != 0 {
		t.Errorf("stored %d more jobs with %d partitions at risk, want about 1 MiB and none", stored, g.AtRisk)
	}
}
