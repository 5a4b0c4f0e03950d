package kafka

import (
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestAShareConsumersJobOutlastsItsLeadersShutdown(t *testing.T) {
	t.Parallel()
	nodes := startClusterWith(t, []string{"broker.shutdown-timeout=1m"}, nil)
	admin, ctx := newClient(t, nodes[0]), within(t)
	createTopic(t, admin, "jobs", 1)
	shareFromTheStart(t, admin)
	nodes[0].pulsectl("slow\n", "produce", "jobs")
	id := awaitBrokers(t, nodes[0], 3).Topics[0].Partitions[0].Leader
	leader, other := nodes[id-1], nodes[id%3]
	worker := newClient(t, other, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(50*time.Millisecond))
	receive := func(want string) *kgo.Record {
		var records []*kgo.Record
		for len(records) == 0 {
			records = worker.PollFetches(ctx).Records()
			must(t, ctx.Err())
		}
		if got := string(records[0].Value); got != want {
			t.Fatalf("got the job %q, want %q", got, want)
		}
		return records[0]
	}

	job := receive("slow")
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(leader.Stop)
	time.Sleep(2 * time.Second) // the job's work, which takes longer than a node needs to stop
	job.Ack(kgo.AckAccept)
	must(t, worker.FlushAcks(ctx))
	stopping.Wait()
	other.pulsectl("next\n", "produce", "jobs")
	receive("next")
	var acked float64
	for _, b := range nodes {
		if b != leader {
			acked += b.Sum("pulsemq_queue_acked_total")
		}
	}
	if acked != 1 {
		t.Errorf("the new leader has counted %v acks, want 1", acked)
	}
}
